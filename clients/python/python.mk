# The Python client. The Makefile includes this file, so paths are from the root.
PYTHON_BUILD := build/clients/python
PYTHON_BIN := $(PYTHON_BUILD)/venv/bin
PYTHON_STUBS := synod_client/_proto
PYTHON_SOURCES := clients/python bench/python
PYTHON_CONFIG := clients/python/pyproject.toml

.PHONY: lint-python format-python gen-python

$(PYTHON_BUILD)/.built: $(PYTHON_CONFIG)
	python3 -m venv --clear $(@D)/venv
	$(PYTHON_BIN)/pip install --quiet --disable-pip-version-check --no-compile --group $<:dev --editable clients/python
	@touch $@

$(PYTHON_BUILD)/suite: $(PYTHON_BUILD)/.built
	printf '%s\n' '#!/bin/sh' 'cd "$$(dirname "$$0")/../../.." || exit' 'export PYTHONPYCACHEPREFIX=$(@D)/bytecode' \
	  'exec $(PYTHON_BIN)/python clients/python/tests/suite.py "$$@"' > $@
	chmod +x $@

lint-python: $(PYTHON_BUILD)/.built ## check the style, the types and the generated messages of the Python client
	$(PYTHON_BIN)/ruff check --no-cache --config $(PYTHON_CONFIG) $(PYTHON_SOURCES)
	$(PYTHON_BIN)/ruff format --no-cache --config $(PYTHON_CONFIG) --check $(PYTHON_SOURCES)
	$(PYTHON_BIN)/mypy --config-file $(PYTHON_CONFIG) --cache-dir $(PYTHON_BUILD)/mypy $(PYTHON_SOURCES)
	@rm -rf $(PYTHON_BUILD)/fresh && $(PYTHON_BIN)/python clients/python/generate.py $(PYTHON_BUILD)/fresh
	@diff -r -x __pycache__ clients/python/src/$(PYTHON_STUBS) $(PYTHON_BUILD)/fresh/$(PYTHON_STUBS) > /dev/null || \
	  { echo 'the Python messages differ from what proto/ generates: run make gen-python and commit them' >&2; exit 1; }

format-python: $(PYTHON_BUILD)/.built
	$(PYTHON_BIN)/ruff format --no-cache --config $(PYTHON_CONFIG) $(PYTHON_SOURCES)

gen-python: $(PYTHON_BUILD)/.built
	rm -rf clients/python/src/$(PYTHON_STUBS)
	$(PYTHON_BIN)/python clients/python/generate.py clients/python/src
