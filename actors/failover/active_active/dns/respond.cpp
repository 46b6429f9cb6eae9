// respond(), at the end of the file, takes a query through three steps:
// 1. parse_query() checks the shape of the packet, and lets ldns parse it.
// 2. look_up() finds the records and the response code.
// 3. write_response() encodes them, and leaves records out until the response fits.

#include "actors/failover/active_active/dns/respond.hpp"

#include "runtime/core/ensure.hpp"

#include <algorithm>

namespace understudy::dns {

namespace {

using packet_ptr = std::unique_ptr<ldns_pkt, decltype(&ldns_pkt_free)>;

/// The largest UDP response to a client without EDNS (RFC 1035, 4.2.1).
constexpr std::size_t plain_datagram_max = 512;
/// The size of a record with a compressed name and no data.
constexpr std::size_t record_bytes_min = 12;

/// Parses `packet` if it has one uncompressed question, and no record but an OPT record (EDNS).
/// Otherwise returns null.
///
/// This shape is checked by hand first, because ldns is not safe with hostile input: it leaks
/// repeated TSIG records, and follows a loop of compression pointers 65,535 times.
packet_ptr parse_query(packet_bytes packet) {
  // Returns true if the packet has exactly `bytes` at the offset `at`.
  const auto has = [&](std::size_t at, std::initializer_list<std::uint8_t> bytes) {
    return at + bytes.size() <= packet.size() &&
           std::equal(bytes.begin(), bytes.end(), &packet[at]);
  };

  // Skip the labels of the question's name. A larger length byte starts a compression pointer.
  constexpr std::uint8_t label_bytes_max = 63;
  std::size_t root = LDNS_HEADER_SIZE;  // The empty label that ends the question's name.
  while (root < packet.size() && packet[root] > 0 && packet[root] <= label_bytes_max)
    root += 1u + packet[root];

  // An OPT record follows the root label, the type and the class. Its own name is empty.
  constexpr std::size_t question_tail_bytes = 5;
  const bool has_opt = has(root + question_tail_bytes, {0, 0, LDNS_RR_TYPE_OPT});

  // The header counts the questions, answers, authorities and additionals, in two bytes each.
  const bool has_plain_counts = has(LDNS_QDCOUNT_OFF, {0, 1, 0, 0, 0, 0, 0, has_opt});
  ldns_pkt* parsed = nullptr;
  if (has(root, {0}) && has_plain_counts) ldns_wire2pkt(&parsed, packet.data(), packet.size());
  return {parsed, &ldns_pkt_free};
}

const ldns_rr* question_of(const ldns_pkt* query) {
  return ldns_rr_list_rr(ldns_pkt_question(query), 0);
}

/// Refuses the questions that the server does not support, and looks the others up in `table`.
lookup_result look_up(const answer_table* table, const ldns_pkt* query, std::uint32_t& rotation) {
  if (ldns_pkt_edns_version(query) != 0) return {rcode::bad_version};
  const auto* question = question_of(query);
  const auto type = ldns_rr_get_type(question);

  // These types denote no stored records. The range includes zone transfers and TKEY.
  constexpr int first_meta_type = 128;
  const bool is_in_meta_range = type >= first_meta_type && type < LDNS_RR_TYPE_ANY;
  const bool is_meta = type == 0 || type == LDNS_RR_TYPE_OPT || is_in_meta_range;
  if (is_meta || ldns_rr_get_class(question) != LDNS_RR_CLASS_IN) return {rcode::refused};

  // The node has no table until the first health checks have ended.
  if (table == nullptr) return {rcode::server_failure};
  return table->look_up(ldns_rr_owner(question), type, rotation);
}

/// Builds the complete response to `query`, whatever its size.
packet_ptr make_response(const ldns_pkt* query, const lookup_result& found) {
  packet_ptr owned{ldns_pkt_new(), &ldns_pkt_free};
  auto* out = owned.get();

  // The header repeats the id and the recursion flag of the query.
  ldns_pkt_set_id(out, ldns_pkt_id(query));
  ldns_pkt_set_qr(out, true);
  ldns_pkt_set_rd(out, ldns_pkt_rd(query));
  ldns_pkt_set_aa(out, found.code == rcode::no_error || found.code == rcode::name_error);
  ldns_pkt_set_tc(out, found.truncated);

  // The header has four bits for the response code. EDNS carries the higher bits (RFC 6891, 6.1.3).
  ldns_pkt_set_rcode(out, static_cast<std::uint8_t>(found.code) % 16);
  if (ldns_pkt_edns(query)) {
    ldns_pkt_set_edns_udp_size(out, datagram_max);
    ldns_pkt_set_edns_do(out, ldns_pkt_edns_do(query));
    ldns_pkt_set_edns_extended_rcode(out, static_cast<std::uint8_t>(found.code) / 16);
  }

  // The packet owns its records, so each one is copied.
  ldns_pkt_push_rr(out, LDNS_SECTION_QUESTION, ldns_rr_clone(question_of(query)));
  for (const auto* each : found.answers) {
    // All answers have the question's name, so that one HINFO record serves all names.
    auto* record = ldns_rr_clone(each);
    ldns_rdf_deep_free(ldns_rr_owner(record));
    ldns_rr_set_owner(record, ldns_rdf_clone(ldns_rr_owner(question_of(query))));
    ldns_pkt_push_rr(out, LDNS_SECTION_ANSWER, record);
  }
  if (found.authority)
    ldns_pkt_push_rr(out, LDNS_SECTION_AUTHORITY, ldns_rr_clone(found.authority));
  for (const auto* each : found.additionals)
    ldns_pkt_push_rr(out, LDNS_SECTION_ADDITIONAL, ldns_rr_clone(each));
  return owned;
}

/// Returns the size of `packet` in wire format, and writes it to `out` if it fits.
std::size_t encode(const ldns_pkt* packet, std::span<std::uint8_t> out) {
  const std::unique_ptr<ldns_buffer, decltype(&ldns_buffer_free)> wire{
      ldns_buffer_new(datagram_max), &ldns_buffer_free};
  // Compressing a name of 127 labels takes ldns milliseconds. Only a packet with answers is
  // compressed, because its name is one of the zone's, and not of an attacker's choice.
  const auto status = ldns_pkt_ancount(packet) > 0
                          ? ldns_pkt2buffer_wire(wire.get(), packet)
                          : ldns_pkt2buffer_wire_compress(wire.get(), packet, nullptr);
  ensure(status == LDNS_STATUS_OK, ldns_get_errorstr_by_id(status));
  const auto size = ldns_buffer_position(wire.get());
  if (size <= out.size()) std::copy_n(ldns_buffer_begin(wire.get()), size, out.begin());
  return size;
}

/// Writes as much of `found` as fits in `out`. Omitted additional records do not require truncation
/// (RFC 2181, 9).
response write_response(const ldns_pkt* query, lookup_result found, std::span<std::uint8_t> out) {
  const lookup_result truncated{.code = found.code, .truncated = true};
  // Do not encode an answer that certainly does not fit.
  if (found.answers.size() * record_bytes_min > out.size()) found = truncated;

  // Shrink the response until it fits: first the additional records go, and then the answers.
  for (;;) {
    auto size = encode(make_response(query, found).get(), out);
    if (size <= out.size()) return {size, found.code, found.truncated};
    if (found.additionals.empty()) found = truncated;
    // Dropping a record saves at most its uncompressed size, so this drops none that would fit.
    while (size > out.size() && !found.additionals.empty()) {
      size -= ldns_rr_uncompressed_size(found.additionals.back());
      found.additionals.pop_back();
    }
  }
}

/// Writes an error response without a question, for a query that has not been parsed.
response write_header_only(packet_bytes packet, rcode code, std::span<std::uint8_t> out) {
  std::fill_n(out.begin(), LDNS_HEADER_SIZE, 0);
  // The first two bytes are the query's id. The next two hold the flags and the response code.
  std::copy_n(packet.begin(), 2, out.begin());
  out[2] = LDNS_QR_MASK | (packet[2] & (LDNS_OPCODE_MASK | LDNS_RD_MASK));
  out[3] = static_cast<std::uint8_t>(code);
  return {LDNS_HEADER_SIZE, code};
}

bool is_request(packet_bytes packet) {
  return packet.size() >= LDNS_HEADER_SIZE && LDNS_QR_WIRE(packet.data()) == 0;
}

}  // namespace

response respond(const answer_table* table, packet_bytes packet, transport protocol,
                 std::uint32_t& rotation, std::span<std::uint8_t> out) {
  // Answering a response could start an endless exchange with another server.
  if (!is_request(packet)) return {};
  if (LDNS_OPCODE_WIRE(packet.data()) != LDNS_PACKET_QUERY)
    return write_header_only(packet, rcode::not_implemented, out);
  const auto query = parse_query(packet);
  if (!query) return write_header_only(packet, rcode::form_error, out);

  // A UDP response is limited to the size that the client advertises, within this server's bounds.
  if (protocol == transport::udp)
    out = out.first(std::clamp<std::size_t>(ldns_pkt_edns_udp_size(query.get()), plain_datagram_max,
                                            datagram_max));
  return write_response(query.get(), look_up(table, query.get(), rotation), out);
}

response respond_truncated(packet_bytes packet, std::span<std::uint8_t> out) {
  if (!is_request(packet) || LDNS_OPCODE_WIRE(packet.data()) != LDNS_PACKET_QUERY) return {};
  const auto query = parse_query(packet);
  return query ? write_response(query.get(), {.truncated = true}, out) : response{};
}

}  // namespace understudy::dns
