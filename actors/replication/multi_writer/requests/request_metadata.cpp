// Format: session (8 bytes), sequence, type (8 bytes), body, and the number of omitted body bytes.
// For a request with an idempotency key, the key (8 bytes), fingerprint (8 bytes), reply and owner
// follow.
#include "actors/replication/multi_writer/requests/request_metadata.hpp"

#include "actors/replication/multi_writer/crdt/varint.hpp"

#include <algorithm>
#include <cstring>

namespace understudy::multi_writer {

namespace {

/// Returns the length of the common suffix, rounded down to a multiple of 8 bytes for speed.
std::size_t common_suffix_bytes(std::string_view x, std::string_view y) {
  const auto most = std::min(x.size(), y.size());
  std::size_t same = 0;
  const auto precedes_equally = [&](std::size_t bytes) {
    if (same + bytes > most) return false;
    const auto from_end = same + bytes;
    return std::memcmp(x.data() + x.size() - from_end, y.data() + y.size() - from_end, bytes) == 0;
  };

  // Walk backward in large steps first, and then in small ones.
  while (precedes_equally(32)) same += 32;
  while (precedes_equally(8)) same += 8;
  return same;
}

/// Decodes the stored fields. Sets `omitted` to the number of bytes that the body lacks.
std::optional<request_metadata> read_metadata(std::string_view bytes, std::size_t& omitted) {
  crdt::varint_reader in{bytes};
  std::optional read{request_metadata{{in.fixed64()}, {in.varint()}, in.fixed64(), in.text()}};
  omitted = in.varint();

  // Only a request with an idempotency key has more.
  if (!in.at_end()) {
    read->idempotency_key = in.fixed64();
    read->fingerprint = in.fixed64();
    read->reply = in.text();
    read->owner = static_cast<std::uint32_t>(in.varint());
  }
  if (!in.ok()) read.reset();
  return read;
}

}  // namespace

[[gnu::flatten]] void encode(const request_metadata& metadata,
                             const std::vector<crdt::change>& changes, std::string& into) {
  into.clear();

  // The body of a typical write ends with the value, which the entry holds anyway.
  const auto omitted =
      changes.empty() ? 0 : common_suffix_bytes(metadata.body, changes.front().value);

  crdt::varint_writer out{into};
  out.fixed64(metadata.session.value);
  out.varint(metadata.sequence.value);
  out.fixed64(metadata.type);
  out.text(metadata.body.substr(0, metadata.body.size() - omitted));
  out.varint(omitted);

  // Only a keyed request can be retried at another replica, which then needs the reply.
  if (metadata.idempotency_key != 0) {
    out.fixed64(metadata.idempotency_key);
    out.fixed64(metadata.fingerprint);
    out.text(metadata.reply);
    out.varint(metadata.owner);
  }
  out.flush();
}

std::string encode(const request_metadata& metadata) {
  std::string bytes;
  encode(metadata, {}, bytes);
  return bytes;
}

[[gnu::flatten]] std::optional<request_metadata> decode_metadata(std::string_view bytes) {
  std::size_t omitted = 0;
  auto metadata = read_metadata(bytes, omitted);

  // A part of a body is no valid message, so report none.
  if (metadata && omitted > 0) {
    metadata->type = 0;
    metadata->body = {};
  }
  return metadata;
}

std::string expand_metadata(const crdt::entry& source) {
  std::size_t omitted = 0;
  auto metadata = read_metadata(source.metadata, omitted);
  const auto value = source.changes.empty() ? std::string_view{} : source.changes.front().value;
  if (!metadata || omitted == 0 || omitted > value.size()) return source.metadata;

  // The omitted bytes are the end of the first change's value.
  const auto body = std::string{metadata->body}.append(value.substr(value.size() - omitted));
  metadata->body = body;
  return encode(*metadata);
}

}  // namespace understudy::multi_writer
