#pragma once
/// Converts between std::string_view and Cap'n Proto's Data without copying. The underlying bytes
/// must outlive the returned view.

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
