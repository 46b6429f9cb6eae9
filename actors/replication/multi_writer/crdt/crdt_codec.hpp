#pragma once
/// Splits a Cap'n Proto record into CRDT cells (independently merged parts), from which
/// materialize.hpp rebuilds the record. The merge_plan of the record's type says which fields are
/// counters, sets or maps. This module does not decide which versions survive (see records.hpp) or
/// which concurrent version wins (see sibling_store.hpp).
///
/// Request handlers are unaware of CRDTs. The codec derives the CRDT operations by comparing the
/// record that a handler read with the record that the handler wrote. For example, a counter that
/// went from 5 to 7 becomes an increment of 2, and differences in a set become additions and
/// removals.
///
/// A schema annotation can give a field its own merge rule. All fields without such an annotation
/// share one cell. Every write stores that cell in full, so that a write which survives a
/// concurrent delete restores all of these fields. The cell has a timestamp per field, and the
/// newest value of each field wins.
///
/// A write that stores a record unchanged adds and removes no set element or map entry. The codec
/// cannot tell which element the handler added again, and adding all elements would undo every
/// concurrent removal.
///
/// Each counter in a map entry has a cell of its own, and the entry's cell holds the other fields.
/// A removal resets the increments that it has observed (the reset-remove of Riak's maps). Suppose
/// that an entry counts 5. Node a removes it, while node b adds 2 and node c changes its label. The
/// increment must keep the entry alive against node a, but must not undo the label of node c. Node
/// b therefore repeats the entry in a fallback cell (cells.hpp). The result counts 2, and has the
/// label of node c, or without that write the label that node b has read.
///
/// A value that was stored before its field had an annotation is *unsplit*: it lies within the
/// whole record, the shared cell or a map entry. The next write moves it into a fallback cell, and
/// records only its own change as an operation. Two replicas can thus split one record
/// concurrently.

#include "actors/replication/multi_writer/crdt/cells.hpp"
#include "actors/replication/multi_writer/crdt/merge_plan.hpp"
#include "actors/replication/multi_writer/crdt/records.hpp"

#include <capnp/any.h>
#include <capnp/dynamic.h>
#include <capnp/serialize.h>

#include <optional>
#include <string>
#include <string_view>

namespace understudy::crdt {

/// A request handler's write of one record, from which the CRDT delta is computed.
struct record_write {
  origin_id origin;
  /// The record that the handler read, or nullopt if the record did not exist.
  std::optional<std::string_view> before;
  /// The record that the handler wrote, or nullopt if the handler erased the record.
  std::optional<std::string_view> after;
  /// True if the handler overwrote the whole record, so that `after` is not derived from `before`.
  bool replaces_record = false;
  /// True if an entry of a map in `before` may have an unsplit counter. False spares the entries
  /// that the handler has left alone a lookup of their counters.
  bool has_unsplit_counters = true;
};

/// Returns the id of a field's cell. The cell id of a set element or map entry is this id followed
/// by the element's key.
std::string cell_id(capnp::StructSchema::Field field);

/// Returns the encoded key of an element of the set or map `merged`. Byte order equals key order.
std::string key_of_element(const merge_plan::merged_field& merged,
                           const capnp::DynamicValue::Reader& element);
/// Returns the id of the cell of `counter` in the map entry whose cell is `entry_id`.
std::string entry_counter_id(std::string_view entry_id, capnp::StructSchema::Field counter);
/// Stores the set element whose cell id ends with `key` in `list` at `index`.
void set_element_from_key(capnp::DynamicList::Builder list, unsigned index, const std::string& key);

/// Returns the value that the schema gives an Int64 counter which nobody has set.
std::int64_t default_of_counter(capnp::StructSchema::Field counter);
/// Returns the number in a version of a counter cell, to which the increments are added.
std::int64_t decode_counter_base(std::string_view value);

/// Reads a serialized record through Cap'n Proto's dynamic API. A missing record (nullopt) reads as
/// the default values of the type.
class record_message {
 public:
  explicit record_message(std::optional<std::string_view> bytes);
  capnp::DynamicStruct::Reader as(capnp::StructSchema type) {
    return reader_.getRoot<capnp::DynamicStruct>(type);
  }
  capnp::AnyStruct::Reader root() { return reader_.getRoot<capnp::AnyStruct>(); }

 private:
  capnp::FlatArrayMessageReader reader_;
};

/// Returns the encoded cell_delta for a write. `current` holds the record's cells before the write.
/// The records in `update` must be serialized Cap'n Proto messages, 8-byte aligned.
std::string encode_delta(const merge_plan& plan, const record_write& update,
                         const stored_cells& current, const record_store& records);

}  // namespace understudy::crdt
