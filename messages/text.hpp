#pragma once
/// Strings as Cap'n Proto's Data, and back. Both are views: what they show must outlive them.

#include <capnp/blob.h>

#include <string_view>

namespace understudy {

inline capnp::Data::Reader data_of(std::string_view bytes) {
  return {reinterpret_cast<const kj::byte*>(bytes.data()), bytes.size()};
}

inline std::string_view text_of(capnp::Data::Reader data) {
  return {reinterpret_cast<const char*>(data.begin()), data.size()};
}

}  // namespace understudy
