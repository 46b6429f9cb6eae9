#pragma once
/// Encodes and decodes fixed-width integers for files and snapshots. The byte order is the host's,
/// which is little-endian on all supported platforms. The put functions append to a string. The
/// others do not check bounds.

#include <cstdint>
#include <cstring>
#include <string>

namespace understudy {

template <class Number>
void store_number(void* to, Number number) {
  std::memcpy(to, &number, sizeof number);
}

inline void put_u32(std::string& to, std::uint32_t number) {
  to.append(reinterpret_cast<const char*>(&number), sizeof number);
}
inline void put_u64(std::string& to, std::uint64_t number) {
  to.append(reinterpret_cast<const char*>(&number), sizeof number);
}
inline std::uint32_t get_u32(const void* from) {
  std::uint32_t number = 0;
  std::memcpy(&number, from, sizeof number);
  return number;
}
inline std::uint64_t get_u64(const void* from) {
  std::uint64_t number = 0;
  std::memcpy(&number, from, sizeof number);
  return number;
}

}  // namespace understudy
