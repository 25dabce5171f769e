# Rules for `make schema`.
version: v2
modules:
  - path: proto
lint:
  use: [STANDARD]
  except:
    # Some calls share messages: WatchQueues streams QueueState, and three calls return
    # MembershipResponse.
    - RPC_REQUEST_RESPONSE_UNIQUE
    - RPC_REQUEST_STANDARD_NAME
    - RPC_RESPONSE_STANDARD_NAME
  ignore: [proto/buf]
  ignore_only:
    SERVICE_SUFFIX: [proto/meridian/peer]
breaking:
  # This also forbids deleting a field. A build rejects stored records with fields that it lacks.
  use: [PACKAGE]
  # Releases up to 0.2.0 had no `go_package`.
  except: [FILE_SAME_GO_PACKAGE]
  ignore: [proto/buf]
