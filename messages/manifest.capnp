@0xeabeb2fb470b7ccb;
# The disk format of a manifest, the file that states whose data a directory holds
# (runtime/storage/manifest.hpp). Each kind of directory has one alternative.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::message");

struct Manifest {
  union {
    owner :group {             # The data directory itself.
      cluster @0 :Text;
      node @1 :Text;
    }
    clusterId @2 :UInt64;      # The directory "cluster_id".
    partitionCount @3 :UInt32; # The directory "partitions" of a service.
    unused :group {            # Never written. Cap'n Proto requires consecutive field numbers.
      version @4 :UInt64;
      partitions @5 :UInt32;
      replicas @6 :UInt64;
      nodes @7 :List(Text);
    }
    recovery :group {          # The directory of a Raft replica; see recovery_state.hpp.
      kind @8 :UInt8;
      diskId @9 :UInt64;
      initialMembers @10 :List(Member);
      bootId @11 :UInt64;
      votesIntact @12 :Bool;
      rolledBack @13 :Bool;
      diverged @14 :Bool;
      witness @15 :Bool;
    }
    directoryId @16 :UInt64;   # The file "cluster_id/DIRECTORY"; see former_member_mark.hpp.
    origin :group {            # The file "cluster_id/ORIGIN"; see cluster_identity.hpp.
      proposedId @17 :UInt64;
      proposedNodes @18 :List(Text);
      foundGroups @19 :List(Text);
    }
    distrustedAddresses @20 :List(Text);
    # The file "cluster_id/DISTRUSTED"; see distrusted_addresses.hpp.
  }

  struct Member {
    node @0 :UInt64;
    diskId @1 :UInt64;
  }
}
