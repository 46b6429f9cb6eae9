@0xd2366a7c44ca5938;
# Messages of active-passive failover: heartbeats, planned handover, and the lease that a majority
# of the group's granters grants.
#
# The epoch of each message is in the message's envelope. LeaseRequest, LeaseReply, LeaseRelease and
# Handover carry the epoch of the lease or handover in question. The other messages carry the
# highest epoch that the sender knows.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::message");

enum FailoverRole {
  passive @0;              # The node is able to take over.
  candidate @1;             # The node is about to take over.
  active @2;
  ineligible @3;
  # The node cannot take over: a health check fails, the network link is down, or the node is in
  # maintenance or is a witness.
}

struct FailoverHeartbeat {
  # Sent to every other node of the failover group once per heartbeat interval.
  role @0 :FailoverRole;
  priority @1 :UInt16;
  activeMicros @2 :UInt64;
  # How long the sender has been the active node. While the sender is active, the envelope carries
  # the sender's own epoch.
  macAddress @3 :Data;
  # MAC address of the sender's network interface. Distinguishes the group's nodes from foreign
  # hosts on the network.
  leaving @4 :Bool;
  # True if the sender is shutting down gracefully, so that peers need not wait for the heartbeat
  # timeout.
  lastActiveNode @5 :UInt64;
  # The most recent active node that the sender knows, or 0 if the sender knows none.
  lastActiveEpoch @6 :UInt64;    # The epoch in which lastActiveNode was active.
  lastActiveGraceful @7 :Bool;
  # True if lastActiveNode gave up the active role voluntarily, not because of a failure.
  nonce @8 :UInt64;        # A random number that changes when the sender restarts.
  heardNonces @9 :List(UInt64);
  # The nonces of the peers that the sender has heard recently. Only `guard` fills the list.
  reluctant @10 :Bool;
  # True if the sender should become active only for lack of another node: it is backing off after
  # a failure, would have to fence a peer first, or would get no lease.
  cannotGrant @11 :Bool;   # True if the sender cannot grant the lease to a new holder.
  hearsActive @12 :Bool;   # True if the sender receives the heartbeats of an active peer.
  candidacy @13 :UInt64;   # If not 0, the sender asks for a TakeoverConsent with this number.
  stopped @14 :Bool;       # True in the last heartbeat of a process that holds no address.
  stoppedPeers @15 :List(StoppedPeer);    # The peers that the active node knows to be stopped.
  hookRuns @16 :UInt64;    # How many runs of the hook `active` have ended on the sender.
  hookPending @17 :Bool;   # True if that hook runs on the sender, or is about to run.
  intervalMicros @18 :UInt64;      # The sender's heartbeat interval.
  missedHeartbeats @19 :UInt8;     # After so many intervals of silence, the sender counts as failed.
  leaseMicros @20 :UInt64;         # The sender's lease duration, or 0 if it uses no lease.
  configuredPriority @21 :UInt16;
  # Differs from `priority`, which is then 0, if the workload kept failing when the sender was last
  # active.

  struct StoppedPeer {
    node @0 :UInt64;
    agoMicros @1 :UInt64;  # The time since the node was fenced or shut down.
  }
}

struct TakeoverConsent {
  # Tells a candidate that the sender is neither active nor a candidate, and so need not be fenced.
  candidacy @0 :UInt64;    # Echoes the candidate's heartbeat.
}

struct HandoverRequest {   # Sent by a preferred passive node to ask the active node for a handover.
}

struct Handover {
  # Sent by the active node to its successor. The envelope carries the successor's epoch.
  released @0 :Bool;       # True if the sender has already released the virtual IP addresses.
  graceful @1 :Bool;        # True if the handover is voluntary, not caused by a failure.
}

struct LeaseRequest {      # Requests or renews the lease for the epoch in the envelope.
  round @0 :UInt64;        # Echoed in LeaseReply to match the reply to this request.
  leaseMicros @1 :UInt64;
  assignmentVersion @2 :UInt64;    # A granter with a newer assignment denies the lease.
  renewal @3 :Bool;        # True if the sender is active, and so holds the lease already.
  nonce @4 :UInt64;        # Identifies the sender's start, as in its heartbeats.
}

struct LeaseReply {
  round @0 :UInt64;
  granted @1 :Bool;
  grantedEpoch @2 :UInt64;
  # If the lease is denied: the highest epoch for which the sender has granted a lease.
  holder @3 :UInt64;
  # If the lease is denied: the node that holds the sender's grant, or 0 if no node does.
  leaseMicros @4 :UInt64;
  # If the lease is denied and this field is not 0: the lease duration that the sender is configured
  # with.
  since @5 :UInt64;
  # If the lease is granted: the assignment version that made the sender a granter.
  writing @6 :Bool;        # If the lease is denied: true if the sender is still writing a grant.
}

struct PromiseQuery {      # Asks a granter for its durable grant, in order to merge the grant.
  assignmentVersion @0 :UInt64;    # Only a granter with this version replies.
  nonce @1 :UInt64;                # Identifies the merge.
  askedNanos @2 :Int64;            # The time since the start of the merge, on the sender's clock.
}

struct PromiseReply {      # The envelope carries the epoch of the sender's durable grant.
  nonce @0 :UInt64;        # Echoes the query.
  askedNanos @1 :Int64;    # Echoes the query.
  holder @2 :UInt64;       # The holder of the durable grant, or 0.
  counts @3 :Bool;         # False if the sender has not finished its own merge.
}

struct LeaseRelease {
  # Announces that the lease holder of the envelope's epoch is no longer active.
}

struct LeaseRecord {      # The last lease grant of a node, as stored in the node's lease file.
  sequence @0 :UInt64;
  epoch @1 :UInt64;
  holder @2 :UInt64;
  maintenance @3 :Bool;
  fileId @4 :UInt32;
  # Identity of the file that this record was written to, for detecting a copied file. 0 if unknown.
  since @5 :UInt64;        # The assignment version for which the node has merged promises, or 0.
  diskId @6 :UInt64;       # A random number that a joining granter reports, or 0.
}
