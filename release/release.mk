# The Makefile includes these rules.
.PHONY: release node

release: build node build/etcdctl/etcdctl ## write the archive with Node.js and etcdctl to build/release; needs Go, micromamba and readelf
	node release/archive.js

build/etcdctl/etcdctl: test/interop/etcd/go.mod release/etcdctl.js release/tools.js
	node release/etcdctl.js
	@touch $@

node: build/node/bin/node ## put the Node.js of the release into build/node; needs micromamba and readelf

build/node/bin/node: release/node-packages.txt release/node.js release/tools.js
	node release/node.js
