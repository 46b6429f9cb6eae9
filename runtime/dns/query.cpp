#include "runtime/dns/query.hpp"

#include "runtime/dns/ldns.hpp"

#include <memory>

namespace understudy::dns {

namespace {

constexpr std::size_t name_max = 255;
constexpr std::size_t label_max = 63;
constexpr std::uint16_t opt_type = 41;

std::uint16_t read_u16(packet_bytes packet, std::size_t offset) {
  return static_cast<std::uint16_t>(packet[offset] << 8 | packet[offset + 1]);
}

char to_lower(std::uint8_t byte) {
  return static_cast<char>(byte >= 'A' && byte <= 'Z' ? byte + ('a' - 'A') : byte);
}

// Parses the question. Returns false if the question is incomplete, malformed or compressed.
bool read_question(packet_bytes packet, query& out) {
  std::size_t size = 0;
  for (;;) {
    if (header_size + size >= packet.size()) return false;
    const std::size_t label = packet[header_size + size];
    if (label > label_max || size + label + 1 > name_max) return false;
    if (header_size + size + label + 1 > packet.size()) return false;
    out.lowercase_name[size++] = static_cast<char>(label);
    if (label == 0) break;
    for (std::size_t i = 0; i < label; ++i, ++size)
      out.lowercase_name[size] = to_lower(packet[header_size + size]);
  }
  if (header_size + size + 4 > packet.size()) return false;
  out.type = read_u16(packet, header_size + size);
  out.klass = read_u16(packet, header_size + size + 2);
  out.question_size = size + 4;
  return true;
}

// Parses the OPT record (RFC 6891). Returns false unless the rest of the packet is exactly one OPT
// record.
bool read_opt(packet_bytes packet, query& out) {
  const auto offset = header_size + out.question_size;
  if (packet.size() < offset + opt_size || packet[offset] != 0) return false;
  if (read_u16(packet, offset + 1) != opt_type) return false;
  if (read_u16(packet, offset + 9) != packet.size() - offset - opt_size) return false;
  out.edns = true;
  out.edns_size = read_u16(packet, offset + 3);
  out.edns_version = packet[offset + 6];
  out.dnssec_ok = (packet[offset + 7] & 0x80) != 0;
  return true;
}

bool read_with_ldns(packet_bytes packet, query& out) {
  ldns_pkt* parsed = nullptr;
  if (ldns_wire2pkt(&parsed, packet.data(), packet.size()) != LDNS_STATUS_OK) return false;
  const std::unique_ptr<ldns_pkt, decltype(&ldns_pkt_free)> packet_read{parsed, &ldns_pkt_free};
  out.edns = ldns_pkt_edns(parsed);
  if (!out.edns) return true;
  // ldns removes OPT records from the additional section. More than one OPT record is an error.
  if (read_u16(packet, 10) - ldns_pkt_arcount(parsed) > 1) return false;
  out.edns_size = ldns_pkt_edns_udp_size(parsed);
  out.edns_version = ldns_pkt_edns_version(parsed);
  out.dnssec_ok = ldns_pkt_edns_do(parsed);
  return true;
}

}  // namespace

parse_result read_query(packet_bytes packet, query& out) {
  if (packet.size() < header_size || (packet[2] & 0x80) != 0) return parse_result::drop;
  if ((packet[2] & 0x78) != 0) return parse_result::not_implemented;
  if (read_u16(packet, 4) != 1 || !read_question(packet, out)) return parse_result::form_error;
  out.edns = false;
  const bool has_other_sections = read_u16(packet, 6) != 0 || read_u16(packet, 8) != 0;
  const auto additionals = read_u16(packet, 10);
  const auto ends_after_question = packet.size() == header_size + out.question_size;
  if (!has_other_sections && additionals == 0 && ends_after_question) return parse_result::ok;
  if (!has_other_sections && additionals == 1 && read_opt(packet, out)) return parse_result::ok;
  return read_with_ldns(packet, out) ? parse_result::ok : parse_result::form_error;
}

}  // namespace understudy::dns
