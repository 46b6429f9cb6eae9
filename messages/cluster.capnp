@0xb3d85e1f7c40a962;
# The cluster view, and the messages of the metadata group's controller. The fields of ClusterView
# are documented in runtime/node/cluster/cluster_view.hpp.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::message");

struct ClusterNode {
  name @0 :Text;
  address @1 :Text;
  admin @2 :Text;
  zone @3 :Text;
  host @4 :Text;
  weight @5 :UInt32 = 1;
  priority @6 :UInt32 = 1;
  membership @7 :UInt8;
  canHoldAddresses @8 :Bool = true;
  certificateName @9 :Text;
  keyHash @10 :Data;
  missingGroups @11 :List(Text);
  isWitness @12 :Bool;
  fileKeys @13 :List(Text);
  certifiedHosts @14 :List(Text);
  joinedAt @15 :UInt64;
  frontends @16 :List(Frontend);
  directoryId @17 :UInt64;
  fileHash @18 :UInt64;
  keepsWrites @19 :Bool;

  struct Frontend {
    key @0 :Text;
    address @1 :Text;
  }
}

struct ClusterView {
  format @0 :UInt32;
  version @1 :UInt64;
  nodes @2 :List(ClusterNode);
  placements @3 :List(Placement);
  removedNodes @4 :List(Text);
  settings @5 :VersionedText;
  tokens @6 :List(Token);
  rebuildAfterMillis @7 :UInt32;
  users @8 :VersionedText;
  revokedKeys @9 :List(Text);
  authorityId @10 :Text;
  areMovesPaused @11 :Bool;
  revokedNames @12 :List(RevokedName);
  schemas @13 :Data;
  fileHash @14 :UInt64;
  deletedServices @15 :List(DeletedService);
  hold @16 :Hold;
  isUpgraded @17 :Bool;

  struct Hold {
    version @0 :UInt64;
    work @1 :Text;
    sinceMillis @2 :Int64;
    isFrozen @3 :Bool;
    epochMin @4 :UInt64;
    isCopy @5 :Bool;
  }

  struct DeletedService {
    name @0 :Text;
    version @1 :UInt64;
  }

  struct RevokedName {
    name @0 :Text;
    untilMillis @1 :Int64;
  }

  struct Placement {
    group @0 :Text;
    kind @1 :UInt8;
    replicationFactor @2 :UInt32;
    follows @3 :Text;
    partitions @4 :List(Assignment);
  }

  struct Assignment {
    version @0 :UInt64;
    replicas @1 :List(UInt64);
    step @2 :UInt8;
    joining @3 :List(UInt64);
    leaving @4 :UInt64;
    previous @5 :List(UInt64);
    retiring @6 :List(UInt64);
    joiningDisk @7 :UInt64;
    addedAt @8 :List(UInt64);  # Pairs of a node id and a version.
    isBootstrapped @9 :Bool;
    isReversal @10 :Bool;
    joiningMemory @11 :UInt64;
    survivingDisk @12 :UInt64;
    recoveries @13 :UInt32;
  }

  struct Token {
    secretHash @0 :Data;
    expiresAtMillis @1 :Int64;
    replaces @2 :Text;
    creator @3 :Text;
    uses @4 :UInt32 = 1;
    hosts @5 :List(Text);
    admittedKeys @6 :List(Text);
    isRevoked @7 :Bool;
  }

  struct VersionedText {
    text @0 :Text;
    version @1 :UInt64;
  }
}

struct ViewRequest {         # Asks a peer for its view. The peer replies only if its view is newer.
  knownVersion @0 :UInt64;
}

struct ViewUpdate {
  view @0 :Data;             # A committed view, as encoded by encode_view().
  clusterId @1 :UInt64;      # 0 if the sender does not know the id.
}

# actors/cluster/metadata/founder.hpp describes the next four messages.

struct InitRequest {         # Asks the coordinator to create the cluster.
  millis @0 :UInt32;         # For how long the request holds.
  isOnHold @1 :Bool;         # True if the cluster starts with the hold of a restore.
}

struct InitReply {
  obstacle @0 :Text;
}

struct FoundingRequest {
  round @0 :UInt64;          # Identifies the attempt. Echoed in FoundingReply.
  nodes @1 :List(Text);      # The sorted names in the coordinator's file.
  isRequested @2 :Bool;      # False if the coordinator acts only because of auto_init.
  proposedId @3 :UInt64;     # The cluster id to store, or 0 in the first phase.
  settings @4 :Text;         # The shared settings in the coordinator's file.
  users @5 :Text;            # The coordinator's users file.
}

struct FoundingReply {
  round @0 :UInt64;
  refusal @1 :Text;          # Empty if the sender agrees.
  clusterId @2 :UInt64;      # The id of a directory that lacks only its view, or 0.
  proposedId @3 :UInt64;     # The stored proposal for these nodes, or 0.
}

struct MoveReport {
  # See move_report in runtime/node/controller_client.hpp.
  group @0 :Text;
  partition @1 :UInt32;
  assignmentVersion @2 :UInt64;
  node @3 :UInt64;
  isDone @4 :Bool;
  diskId @5 :UInt64;
  percent @6 :UInt8;
  detail @7 :Text;
  progress @8 :UInt64;
  lastEpoch @9 :UInt64;
}

struct MoveReports {         # Sent repeatedly by each node that takes part in a move.
  reports @0 :List(MoveReport);
}

struct RoomRequest {}        # Sent by the controller to each node, which replies with NodeRoom.

struct NodeRoom {
  # See node_room in runtime/node/cluster/node_room.hpp.
  memoryRoom @0 :Int64;
  diskTotal @1 :UInt64;
  diskAvailable @2 :UInt64;
  diskLogReserve @3 :UInt64;
  replicas @4 :List(Replica);
  mayHaveClients @5 :Bool;
  unusedServices @6 :List(UnusedService);
  isUpgraded @7 :Bool;
  mayBeCopy @8 :Bool;

  struct UnusedService {
    name @0 :Text;
    bytes @1 :UInt64;
    isAwaited @2 :Bool;
  }

  struct Replica {
    key @0 :UInt64;
    data @1 :UInt64;
    memory @2 :UInt64;
    disk @3 :UInt64;
  }
}

struct ClusterCommand {
  # A request to the controller. Every command is idempotent, because the sender repeats it.
  union {
    describe @0 :Void;       # Changes nothing.
    join @1 :Join;
    updateNode @2 :ClusterNode;  # Changes the addresses, zone, host, weight or priority of a node.
    updateShared @3 :Shared;
    drain @4 :Text;          # The name of a node, as in the next two commands.
    undrain @5 :Text;
    remove @6 :Text;
    addToken @7 :AddToken;
    renewCertificate @8 :Renewal;
    updateMissingGroups @9 :List(Text);  # The groups that the sender's program does not run.
    revokeToken @10 :Text;   # The id of a token. Empty selects all tokens.
    revokeNode @11 :Text;    # The name of a node, whose keys end at once.
    pauseMoves @12 :Void;
    resumeMoves @13 :Void;
    cancelMoves @14 :Void;   # Also pauses, because the planner would start the same moves again.
    recover @15 :Recovery;
    addSchemas @16 :AddSchemas;
    nameDirectory @17 :UInt64;  # The id of the sender's data directory.
    deleteService @18 :Text;  # The name of a service that no node runs.
    setHold @20 :ClusterView.Hold;  # Replaces the hold with the previous version.
  }
  awaitedServices @19 :List(Text);  # With `remove`: the services whose writes the node must first pass on.

  struct AddSchemas {
    catalog @0 :Data;        # The sender's program, as encoded by encode_catalog().
    acceptedChange @1 :Text; # The value of `run --accept-schema-change`, or empty.
  }

  struct Recovery {
    # See recovery_order in actors/cluster/metadata/recovery_rules.hpp.
    lost @0 :List(Text);
    viewVersion @1 :UInt64;
    groups @2 :List(Group);

    struct Group {
      name @0 :Text;
      partition @1 :UInt32;
      assignmentVersion @2 :UInt64;
      startsEmpty @3 :Bool;
    }
  }

  struct Join {
    node @0 :ClusterNode;
    replaces @1 :Bool;       # True if the node takes the name of an unreachable node.
    hosts @2 :List(Text);    # The DNS names and IP addresses for the certificate.
    tokenSecret @3 :Data;
    signingRequest @4 :Text;
    attemptId @5 :UInt64;    # Distinguishes a repeated join from another node with the same name.
    room @6 :NodeRoom;
  }

  struct Shared {
    # Each text comes with the version that it replaces. An empty text changes nothing.
    settings @0 :ClusterView.VersionedText;
    users @1 :ClusterView.VersionedText;
    placements @2 :List(ClusterView.Placement);  # The groups that the view may lack.
    fileHash @3 :UInt64;     # For `run --apply-settings`: the hash of the sender's file. Otherwise 0.
  }

  struct AddToken {
    token @0 :ClusterView.Token;
    authority @1 :Text;      # The result of create_cluster_authority(), or empty.
  }

  struct Renewal {
    node @0 :Text;
    signingRequest @1 :Text;
    hosts @2 :List(Text);
  }
}

struct ControllerRequest {
  command @0 :ClusterCommand;
}

struct ClusterCommandReply {
  rejection @0 :Text;        # Empty if the command has succeeded.
  text @1 :Text;             # The command's result, such as a certificate.
  view @2 :Data;             # The committed view after the command.
  reports @3 :List(MoveReport);  # For `describe`: the newest reports about the moves in progress.
  unreachable @4 :List(Absence);  # For `describe`: the nodes that the controller does not hear.
  pauseReason @5 :Text;      # For `describe`: why the controller starts no moves, or empty.
  rejectionCode @6 :RejectionCode;

  enum RejectionCode {
    refused @0;              # The cluster's rules forbid the command.
    unknownNode @1;          # The command names no present or former node.
    concurrentChange @2;     # The command is based on older settings or users, or comes too early.
  }

  struct Absence {
    node @0 :UInt64;
    millis @1 :UInt64;
  }
}

struct SettingsProblem {}    # The sender cannot use its file or the stored settings. Repeated each second.

struct JoinRequest {         # The first frame of a new node, in place of Hello.
  cluster @0 :Text;          # The expected name of the cluster, or empty.
  join @1 :ClusterCommand.Join;
  isPreview @2 :Bool;        # Asks only for the view, and changes nothing.
  probeNonce @3 :UInt64;     # See JoinProbe.
  isMember @4 :Bool;         # For a preview: the node is starting again, and needs no controller.
}

struct JoinReply {
  rejection @0 :Text;        # Empty if the request has succeeded.
  mayRetry @1 :Bool;         # True if the cause of the rejection may pass by itself.
  cluster @2 :Text;
  clusterId @3 :UInt64;
  view @4 :Data;
  certificates @5 :Text;     # The node's certificate, followed by the trusted authorities.
}

struct JoinProbe {           # Sent to the new node's address. The reply has the request's nonce.
  nonce @0 :UInt64;
}

struct ClusterMetadata {     # The only record of the metadata group.
  viewVersion @0 :UInt64;
  view @1 :Data;
  authority @2 :Text;        # See cluster_metadata in actors/cluster/metadata/controller_rules.hpp.
  joinAttempts @3 :List(UInt64);  # Pairs of a node id and an attempt id.
}

struct ReadMetadata {}       # The reply is ClusterMetadata.

struct WriteMetadata {       # Compare-and-set. The reply is ClusterMetadata with only `viewVersion`.
  expectedVersion @0 :UInt64;
  metadata @1 :ClusterMetadata;
}
