#pragma once
/// Merges the ordinary fields of a CRDT record: the fields that the schema does not annotate with a
/// merge rule such as counter, set or map. For each ordinary field, the last write wins (LWW).
///
/// All ordinary fields are stored together in one cell (an independently merged part of the
/// record). The cell's value has two parts: a timestamp per field, and a copy of the record in
/// which the counters, sets and maps are cleared. crdt_codec.cpp is the main user of this module.

#include "actors/replication/multi_writer/crdt/cells.hpp"
#include "actors/replication/multi_writer/crdt/merge_plan.hpp"

#include <capnp/dynamic.h>
#include <capnp/message.h>

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace understudy::crdt {

/// Returns the canonical Cap'n Proto encoding of a struct. Structs with equal contents yield equal
/// bytes.
std::string canonical_bytes(capnp::DynamicStruct::Reader record);

/// Reads a struct from the output of canonical_bytes(). The input is copied, so the input need not
/// be aligned.
class canonical_message {
 public:
  explicit canonical_message(std::string_view bytes);
  canonical_message(const canonical_message&) = delete;

  capnp::DynamicStruct::Reader as(capnp::StructSchema type) {
    return reader_.getRoot<capnp::DynamicStruct>(type);
  }

 private:
  kj::Array<capnp::word> words_;
  kj::ArrayPtr<const capnp::word> segment_;
  capnp::SegmentArrayMessageReader reader_;
};

/// The time of the last change to each last-write-wins field. Timestamps of fields that this
/// program's schema does not know are preserved.
struct field_timestamps {
  hlc_timestamp fallback;  ///< Timestamp of every field that is not in by_field.
  std::map<std::uint64_t, hlc_timestamp> by_field;  ///< Keyed by field number.

  hlc_timestamp get(std::uint64_t number) const {
    const auto it = by_field.find(number);
    return it == by_field.end() ? fallback : it->second;
  }
};

/// The timestamp of a field that no write has set yet, so that any change of the field wins. The
/// encoding reserves 0.
inline constexpr hlc_timestamp unset_field_timestamp{1};

/// Merges the concurrent versions (`siblings`) of a record's last-write-wins fields, keeping the
/// newest value of each field, and sets the root of `out` to the result. `siblings` must be sorted
/// newest first. If `siblings` is empty, all fields get their default values. Returns the timestamp
/// of each winning field.
field_timestamps merge_lww_fields(const merge_plan& plan, const std::vector<sibling>& siblings,
                                  capnp::MessageBuilder& out);

/// Returns the canonical encoding of `record` with all counters, sets and maps cleared.
std::string lww_bytes(const merge_plan& plan, capnp::DynamicStruct::Reader record);

/// Encodes the last-write-wins cell for a write that changes the record from `before` to `after`.
/// `timestamps` are the field timestamps of `before`, which unchanged fields keep. If `timestamps`
/// is nullopt, `before` is ignored and all fields count as changed.
std::string encode_lww_cell(const merge_plan& plan, capnp::DynamicStruct::Reader before,
                            std::optional<field_timestamps> timestamps,
                            capnp::DynamicStruct::Reader after);

}  // namespace understudy::crdt
