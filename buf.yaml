version: v2
modules:
  - path: proto
# Google, gRPC and etcd define the ignored files.
lint:
  use:
    - STANDARD
    - COMMENT_RPC
    - COMMENT_SERVICE
  ignore:
    - proto/google
    - proto/grpc
    - proto/authpb
    - proto/etcdserverpb
    - proto/mvccpb
    - proto/v3electionpb
    - proto/v3lockpb
    # It repeats the names and messages of etcd.
    - proto/synod/once
breaking:
  use:
    - FILE
  # The earlier versions have none of these options. test/package.real.test.ts keeps them from changing.
  except:
    - FILE_SAME_GO_PACKAGE
    - FILE_SAME_JAVA_MULTIPLE_FILES
    - FILE_SAME_JAVA_OUTER_CLASSNAME
    - FILE_SAME_JAVA_PACKAGE
  # Only replicas exchange these messages. They reserve the fields that no supported release reads.
  ignore_only:
    FIELD_NO_DELETE:
      - proto/synod/omnipaxos
  ignore:
    - proto/google
    - proto/grpc
