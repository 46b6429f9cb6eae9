@0xd2a6f1c0b7394e85;
# Schema annotations that select how concurrent writes of a record are merged under replication =
# "leader-leader" or "leaderless". A record without annotations is a single last-write-wins value.
# Leader-follower replication ignores the annotations, so the same schema and handlers work with
# every pattern.
#
#   using Merge = import "/understudy/merge.capnp";
#
#   struct Article {
#     title @0 :Text $Merge.newest;          # Last write wins, independently of other fields.
#     reads @1 :Int64 $Merge.counter;        # The increments of all replicas are summed.
#     tags  @2 :List(Text) $Merge.set;       # A tag stays unless a removal has observed the tag.
#     notes @3 :List(Note) $Merge.map("id"); # Notes merge individually, keyed by the field `id`.
#   }
#
# Annotations belong on a record's own struct and fields. The only nesting is a counter or
# `newest` in the entries of a map. With several writers, each field of a record that merges field by
# field needs an annotation, and so does each field of a map's entries except for the key.
#
# Handlers see sets and maps sorted by key. Never remove an annotation after records were written
# with the annotation, because the merged fields of those records would become unreadable.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::merge");

annotation counter @0xe41b7a90d35c26f8 (field) :Void;
# Merges a field as a counter. The field must be an Int64. In a record that has only counters and an
# expiry, the field may also be a Text or Data that holds a decimal number.

annotation set @0x9c05e8d1427fb36a (field) :Void;
# Merges a List of Text, Data or integers as an add-wins observed-remove set.

annotation map @0xb86d2f4ea1907c53 (field) :Text;
# Merges a List of structs as a map. The argument names the struct's key field. Further Int64 fields
# of that struct may be counters. A removal cancels only the increments that it has observed.

annotation newest @0xc7d41f8a62e0b395 (field, group, union) :Void;
# Accepts that the newest of several concurrent writes to this field wins, and that the others are
# lost. Does not affect how the field is stored, so any release may add it.

annotation fields @0xf27c9b1e5d80a436 (struct) :Void;
# Merges a record field by field, even if no field is a counter, set or map.

annotation expires @0xa93e60d7c1f42b58 (field) :Void;
# Marks an Int64 as the record's expiry time, in milliseconds since 1970 (0 means never). Among
# concurrent versions, an unexpired version wins over an expired version.
