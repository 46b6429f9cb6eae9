#include "actors/replication/multi_writer/crdt/renewal.hpp"

#include "actors/replication/multi_writer/crdt/varint.hpp"

namespace understudy::crdt {

std::string encode_renewal(const renewal& source) {
  std::string bytes;
  // The two times, and then the versions up to the end of the bytes.
  put_signed_varint(source.deadline_ms, bytes);
  put_signed_varint(source.alive_at_ms, bytes);
  for (const auto& each : source.versions) {
    put_fixed64(each.origin.value, bytes);
    put_varint(each.number, bytes);
  }
  return bytes;
}

renewal decode_renewal(std::string_view bytes) {
  varint_reader in{bytes};
  renewal decoded{in.signed_varint(), in.signed_varint()};
  while (in.ok() && !in.at_end()) decoded.versions.push_back({{in.fixed64()}, in.varint()});
  return decoded;
}

}  // namespace understudy::crdt
