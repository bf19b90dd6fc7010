name: Prepare
description: Installs the languages and tools that the tests need into a Debian container.

runs:
  using: composite
  steps:
    - name: Let root use the checkout, which belongs to the user of the runner
      shell: bash
      run: git config --system --add safe.directory '*'
    - uses: actions/setup-node@v7
      with:
        node-version: 26
    - uses: actions/setup-go@v7
      with:
        go-version: '1.27'
        cache-dependency-path: '**/go.sum'
    - uses: actions/setup-java@v6
      with:
        distribution: temurin
        java-version: 25
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
    - name: Install Maven
      working-directory: /opt
      env:
        VERSION: 3.10.3
        SHA256: b1700e1b386c37af31b844749c33b478b7074646af6bd7f399eede47538176a1
      shell: bash
      run: |
        curl --fail --silent --show-error --location --output maven.tar.gz \
          "https://archive.apache.org/dist/maven/maven-3/$VERSION/binaries/apache-maven-$VERSION-bin.tar.gz"
        echo "$SHA256  maven.tar.gz" | sha256sum --check
        tar --extract --file maven.tar.gz
        echo "/opt/apache-maven-$VERSION/bin" >> "$GITHUB_PATH"
