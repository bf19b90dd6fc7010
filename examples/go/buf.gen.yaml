version: v2
inputs:
  - proto_file: ../../proto/synod/kv/v1/kv.proto
plugins:
  - local: [go, tool, protoc-gen-go]
    out: .
  - local: [go, tool, protoc-gen-go-grpc]
    out: .
