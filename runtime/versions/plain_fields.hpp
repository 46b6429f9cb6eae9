#pragma once
/// The fields of a record that declare nothing of how they merge, as the value of one cell: the
/// record without its merged fields, and how old the value of each field is. For merged_fields.cpp,
/// and for whoever asks what a write did.

#include "runtime/versions/cells.hpp"
#include "runtime/versions/merge_plan.hpp"

#include <capnp/dynamic.h>
#include <capnp/message.h>

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace us::versions {

/// A struct's content, in Cap'n Proto's canonical form: of equal content the same bytes.
std::string canonical_bytes(capnp::DynamicStruct::Reader of);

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
struct field_ages {
  stamp fallback;                             ///< of all that are not listed
  std::map<std::uint64_t, stamp> listed;  ///< by the field's number

  stamp of(std::uint64_t number) const {
    const auto at = listed.find(number);
    return at == listed.end() ? fallback : at->second;
  }
};

/// Makes the message's root what is shown of these versions, the newest first. No versions: the
/// type's defaults.
field_ages join_plain(const merge_plan& plan, const std::vector<living>& versions,
                      capnp::MessageBuilder& into);

/// The record without its merged fields.
std::string plain_bytes(const merge_plan& plan, capnp::DynamicStruct::Reader of);

/// The cell's value. `before`: what the handler was shown; `ages`: of that; nullopt: it does not
/// count, and all fields are new.
std::string plain_value(const merge_plan& plan, capnp::DynamicStruct::Reader before,
                        std::optional<field_ages> ages, capnp::DynamicStruct::Reader after);

}  // namespace us::versions
