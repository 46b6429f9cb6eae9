#pragma once
/// Numbers in files and snapshots: of fixed length, little endian as all machines that this is
/// built for.

#include <cstdint>
#include <cstring>
#include <string>

namespace understudy {

inline void put_u32(std::string& to, std::uint32_t number) {
  to.append(reinterpret_cast<const char*>(&number), sizeof number);
}
inline void put_u64(std::string& to, std::uint64_t number) {
  to.append(reinterpret_cast<const char*>(&number), sizeof number);
}
inline std::uint32_t get_u32(const char* from) {
  std::uint32_t number = 0;
  std::memcpy(&number, from, sizeof number);
  return number;
}
inline std::uint64_t get_u64(const char* from) {
  std::uint64_t number = 0;
  std::memcpy(&number, from, sizeof number);
  return number;
}

}  // namespace understudy
