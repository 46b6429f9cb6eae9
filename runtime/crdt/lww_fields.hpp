#pragma once
/// The fields of a record that declare nothing of how they merge, as the value of one cell: the
/// record without its merged fields, and how old the value of each field is. For crdt_codec.cpp,
/// and for whoever asks what a write did.

#include "runtime/crdt/cells.hpp"
#include "runtime/crdt/merge_plan.hpp"

#include <capnp/dynamic.h>
#include <capnp/message.h>

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace understudy::crdt {

/// A struct's content, in Cap'n Proto's canonical form: of equal content the same bytes.
std::string canonical_bytes(capnp::DynamicStruct::Reader record);

/// Reads those, wherever they lie.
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

/// When the value of each field was last changed. Fields that this program's schema does not know
/// keep theirs.
struct field_timestamps {
  hlc_timestamp fallback;                           ///< of all that are not listed
  std::map<std::uint64_t, hlc_timestamp> by_field;  ///< by the field's number

  hlc_timestamp get(std::uint64_t number) const {
    const auto it = by_field.find(number);
    return it == by_field.end() ? fallback : it->second;
  }
};

/// Makes the message's root what is shown of these versions, the newest first. No versions: the
/// type's defaults.
field_timestamps merge_lww_fields(const merge_plan& plan, const std::vector<sibling>& siblings,
                                  capnp::MessageBuilder& out);

/// The record without its merged fields.
std::string lww_bytes(const merge_plan& plan, capnp::DynamicStruct::Reader record);

/// The cell's value. `before`: what the handler was shown; `ages`: of that; nullopt: it does not
/// count, and all fields are new.
std::string encode_lww_cell(const merge_plan& plan, capnp::DynamicStruct::Reader before,
                            std::optional<field_timestamps> timestamps,
                            capnp::DynamicStruct::Reader after);

}  // namespace understudy::crdt
