#include "runtime/dns/respond.hpp"

#include <algorithm>
#include <cstring>
#include <optional>
#include <string_view>

namespace understudy::dns {

namespace {

constexpr std::size_t plain_datagram_max = 512;
constexpr std::uint16_t class_in = 1;

// Returns true for types that do not denote stored records: 0, OPT, and 128 to 254 (for example
// zone transfers and TKEY).
constexpr bool is_meta(std::uint16_t type) {
  return type == 41 || (type >= 128 && type < 255) || type == 0;
}

/// Returns the offset one past the end of the record that starts at `offset`.
std::size_t record_end(std::string_view records, std::size_t offset) {
  const auto byte = [&](std::size_t i) { return static_cast<std::uint8_t>(records[i]); };
  while (byte(offset) != 0 && byte(offset) < 0xc0) offset += std::size_t{1} + byte(offset);
  // A name ends with the root label (1 byte) or a compression pointer (2 bytes).
  offset += byte(offset) == 0 ? 1 : 2;
  constexpr std::size_t length_offset = 8;
  return offset + length_offset + 2 +
         (std::size_t{byte(offset + length_offset)} << 8 | byte(offset + length_offset + 1));
}

/// Describes the prefix of the encoded records that fits in a response.
struct fitted_records {
  std::size_t size = 0;
  unsigned additionals = 0;
};

/// Selects all answer and authority records, and as many additional records as fit in `room` bytes.
/// Omitted additional records do not require truncation (RFC 2181, section 9). Returns nullopt if
/// the answer and authority records do not fit.
std::optional<fitted_records> fit_records(const encoded_sections& records, std::size_t room) {
  if (records.bytes.size() <= room)
    return fitted_records{records.bytes.size(), records.additionals};
  fitted_records fitted;
  for (int i = 0; i < records.answers + records.authorities; ++i)
    fitted.size = record_end(records.bytes, fitted.size);
  if (fitted.size > room) return std::nullopt;
  for (; fitted.additionals < records.additionals; ++fitted.additionals) {
    const auto end = record_end(records.bytes, fitted.size);
    if (end > room) break;
    fitted.size = end;
  }
  return fitted;
}

/// Serializes one DNS response into the output buffer.
class response_writer {
 public:
  response_writer(packet_bytes packet, std::span<std::uint8_t> out) : packet_(packet), out_(out) {
    std::memcpy(out_.data(), packet_.data(), 4);
    // Set QR, and copy the opcode and RD from the query.
    out_[2] = static_cast<std::uint8_t>(0x80 | (packet_[2] & 0x79));
    out_[3] = 0;
    std::memset(out_.data() + 4, 0, 8);
  }

  response header_only(rcode code) {
    set_code(code);
    return {size_, code, false};
  }

  void write_question(const query& q) {
    std::memcpy(out_.data() + header_size, packet_.data() + header_size, q.question_size);
    size_ = header_size + q.question_size;
    write_u16(4, 1);
  }

  response finish(const query& q, rcode code, const encoded_sections* records, std::size_t limit,
                  bool authoritative) {
    response summary{0, code, false};
    set_code(code);
    if (authoritative) out_[2] |= 0x04;
    const auto used = size_ + (q.edns ? opt_size : 0);
    std::optional<fitted_records> fitted = fitted_records{};
    if (records != nullptr)
      fitted = used > limit ? std::nullopt : fit_records(*records, limit - used);
    if (!fitted) {
      out_[2] |= 0x02;
      summary.truncated = true;
    } else if (records != nullptr) {
      append(*records, *fitted);
    }
    if (q.edns) append_opt(q, code, fitted ? fitted->additionals : 0);
    summary.size = size_;
    return summary;
  }

 private:
  void set_code(rcode code) {
    out_[3] = static_cast<std::uint8_t>(static_cast<unsigned>(code) & 0x0f);
  }
  void write_u16(std::size_t offset, unsigned number) {
    out_[offset] = static_cast<std::uint8_t>(number >> 8);
    out_[offset + 1] = static_cast<std::uint8_t>(number);
  }
  void append(const encoded_sections& records, const fitted_records& fitted) {
    std::memcpy(out_.data() + size_, records.bytes.data(), fitted.size);
    size_ += fitted.size;
    write_u16(6, records.answers);
    write_u16(8, records.authorities);
    write_u16(10, fitted.additionals);
  }
  void append_opt(const query& q, rcode code, unsigned additionals) {
    auto* opt = out_.data() + size_;
    std::memset(opt, 0, opt_size);
    opt[2] = 41;
    opt[3] = datagram_max >> 8;
    opt[4] = datagram_max & 0xff;
    opt[5] = static_cast<std::uint8_t>(static_cast<unsigned>(code) >> 4);
    opt[7] = q.dnssec_ok ? 0x80 : 0;
    size_ += opt_size;
    write_u16(10, additionals + 1);
  }

  packet_bytes packet_;
  std::span<std::uint8_t> out_;
  std::size_t size_ = header_size;
};

std::size_t size_limit(const query& q, transport protocol, std::size_t room) {
  if (protocol == transport::tcp) return std::min(message_max, room);
  if (!q.edns) return plain_datagram_max;
  return std::clamp<std::size_t>(q.edns_size, plain_datagram_max, datagram_max);
}

response respond_header_only(parse_result parsed, packet_bytes packet,
                             std::span<std::uint8_t> out) {
  if (parsed == parse_result::drop) return {};
  return response_writer{packet, out}.header_only(
      parsed == parse_result::form_error ? rcode::form_error : rcode::not_implemented);
}

/// The result of looking up a question in the answer table.
struct lookup_result {
  rcode code;
  const encoded_sections* records;
  bool authoritative;
};

lookup_result look_up(const answer_table* table, const query& q, std::uint32_t& rotation) {
  if (q.edns && q.edns_version != 0) return {rcode::bad_version, nullptr, false};
  if (q.klass != class_in || is_meta(q.type)) return {rcode::refused, nullptr, false};
  if (table == nullptr) return {rcode::server_failure, nullptr, false};
  const auto* name = table->find(q.name());
  if (name == nullptr)
    return table->is_in_zone(q.name())
               ? lookup_result{rcode::name_error, &table->negative_answer(), true}
               : lookup_result{rcode::refused, nullptr, false};
  const auto* found = name->find(static_cast<record_type>(q.type));
  if (found == nullptr) return {rcode::no_error, &table->negative_answer(), true};
  if (found->servfail) return {rcode::server_failure, nullptr, false};
  const auto& rotations = found->rotations;
  return {rcode::no_error, &rotations[rotations.size() == 1 ? 0 : rotation++ % rotations.size()],
          true};
}

}  // namespace

response respond(const answer_table* table, packet_bytes packet, transport protocol,
                 std::uint32_t& rotation, std::span<std::uint8_t> out) {
  query q;
  if (auto parsed = read_query(packet, q); parsed != parse_result::ok)
    return respond_header_only(parsed, packet, out);
  const auto lookup = look_up(table, q, rotation);
  response_writer writer{packet, out};
  writer.write_question(q);
  return writer.finish(q, lookup.code, lookup.records, size_limit(q, protocol, out.size()),
                       lookup.authoritative);
}

response respond_truncated(packet_bytes packet, std::span<std::uint8_t> out) {
  query q;
  if (read_query(packet, q) != parse_result::ok) return {};
  response_writer writer{packet, out};
  writer.write_question(q);
  static const auto& never_fits = *new encoded_sections{};
  return writer.finish(q, rcode::no_error, &never_fits, 0, true);
}

}  // namespace understudy::dns
