#pragma once
/// Parses DNS queries. A bounds-checked fast path handles the packets that resolvers normally send:
/// a header, one question and an optional OPT record. The ldns library validates all other packets.

#include <array>
#include <cstdint>
#include <span>
#include <string_view>

namespace understudy::dns {

using packet_bytes = std::span<const std::uint8_t>;

constexpr std::size_t header_size = 12;
constexpr std::size_t opt_size = 11;  ///< The size in bytes of an OPT record without options.

enum class rcode : std::uint8_t {
  no_error = 0,
  form_error = 1,
  server_failure = 2,
  name_error = 3,
  not_implemented = 4,
  refused = 5,
  bad_version = 16,
};

enum class parse_result : std::uint8_t {
  ok,
  drop,             ///< The packet is too short or is a response. The server sends nothing.
  form_error,       ///< The query is malformed. The server sends a header with FORMERR.
  not_implemented,  ///< The opcode is not QUERY. The server sends a header with NOTIMP.
};

struct query {
  std::uint16_t type = 0;
  std::uint16_t klass = 0;
  /// The size in bytes of the question (name, type and class), which follows the header.
  std::size_t question_size = 0;
  bool edns = false;
  std::uint8_t edns_version = 0;
  bool dnssec_ok = false;
  std::uint16_t edns_size = 0;

  /// Returns the queried name in lowercase DNS wire format.
  std::string_view name() const { return {lowercase_name.data(), question_size - 4}; }
  std::array<char, 256> lowercase_name;
};

/// Parses `packet` into `out`. The contents of `out` are valid only if the result is `ok`.
parse_result read_query(packet_bytes packet, query& out);

}  // namespace understudy::dns
