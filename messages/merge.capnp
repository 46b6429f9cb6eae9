@0xd2a6f1c0b7394e85;
# What becomes of a record that several replicas changed without knowing of each other (replication =
# "leader-leader" or "leaderless"). Without these the record is one value: the newest is shown.
# Under leader-follower they mean nothing, so one schema serves every pattern, and no handler changes.
#
#   using Merge = import "/messages/merge.capnp";
#
#   struct Article {
#     title @0 :Text;                        # the newest title, whatever became of the other fields
#     reads @1 :Int64 $Merge.counter;        # what handlers add is added everywhere
#     tags  @2 :List(Text) $Merge.set;       # each tag by itself: it stays unless a removal had seen it
#     notes @3 :List(Note) $Merge.map("id"); # each note by itself, told apart by its field `id`
#   }
#
# Sets and maps are shown in the order of their keys. An annotation stays once records were written
# with it: without it their merged fields could not be read.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::merge");

annotation counter @0xe41b7a90d35c26f8 (field) :Void;   # of an Int64
annotation set @0x9c05e8d1427fb36a (field) :Void;       # of a List of Text, Data or integers
annotation map @0xb86d2f4ea1907c53 (field) :Text;       # of a List of structs: which of their fields is the key
annotation fields @0xf27c9b1e5d80a436 (struct) :Void;   # each field by itself, though none is one of the above
annotation expires @0xa93e60d7c1f42b58 (field) :Void;   # of an Int64, milliseconds since 1970, 0 for never: a
                                                        # version that has expired gives way to one that has not
