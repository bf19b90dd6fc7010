# The Makefile includes these rules.
.PHONY: release node

# An unpacked Node.js from nodejs.org, for instance NODE_DIR=../node-v26.15.1-linux-arm64. Its processor is that of the archive.
NODE_DIR ?=
export NODE_DIR

release: build $(if $(NODE_DIR),,node build/etcdctl/etcdctl) ## write the archive to build/release, with the Node.js in NODE_DIR=; without it, needs Go, micromamba and readelf
	node release/archive.js "$$NODE_DIR"

build/etcdctl/etcdctl: test/external/interop/etcd/go.mod release/etcdctl.js release/tools.js
	node release/etcdctl.js
	@touch $@

node: build/node/bin/node ## put the Node.js of the release into build/node; needs micromamba and readelf

build/node/bin/node: release/node-packages.txt release/node.js release/tools.js
	@command -v micromamba > /dev/null || { echo 'micromamba is not installed; without it, make release needs NODE_DIR (see docs/start/install.md).' >&2; exit 1; }
	node release/node.js
