#include "actors/multi_writer/request_metadata.hpp"

#include "runtime/crdt/varint.hpp"

#include <algorithm>
#include <cstring>
#include <utility>

// session (8 bytes), sequence, type (8 bytes), body; then, where the answer is noted: how many
// requests before this one may be open, twice, and 1 more if its client is told as soon as one disk
// has it; reply; then, where it has a name: name and mark (8 bytes each). Where the request's end
// is left out, type and body are 0 and empty, name and mark are there, and then: type (8 bytes),
// what there is of the body, how many bytes the value of the entry's first change ends it with.

namespace understudy::multi_writer {

namespace {

/// Less is not worth the words that tell of it.
constexpr std::size_t elided_bytes_min = 64;

struct elided_request {
  std::uint64_t type = 0;
  std::string_view prefix;
  std::size_t elided_bytes = 0;
};

/// How many bytes, in whole words: each SET compares its value.
std::size_t common_suffix_bytes(std::string_view x, std::string_view y) {
  const auto most = std::min(x.size(), y.size());
  std::size_t same = 0;
  const auto equal = [&](std::size_t bytes) {
    return same + bytes <= most && std::memcmp(x.data() + x.size() - same - bytes,
                                               y.data() + y.size() - same - bytes, bytes) == 0;
  };
  while (equal(32)) same += 32;
  while (equal(8)) same += 8;
  return same;
}

/// If `force_key` is true, writes the idempotency key and the fingerprint even if the key is 0.
void encode(const request_metadata& metadata, bool force_key, crdt::varint_writer& out) {
  out.fixed64(metadata.session.value);
  out.varint(metadata.sequence.value);
  out.fixed64(metadata.type);
  out.text(metadata.body);
  if (!metadata.reply) return;
  const auto open = metadata.sequence.value - metadata.reply->first_open.value;
  out.varint(2 * open + (metadata.reply->single_ack ? 1 : 0));
  out.text(metadata.reply->reply_body);
  if (metadata.reply->idempotency_key == 0 && !force_key) return;
  out.fixed64(metadata.reply->idempotency_key);
  out.fixed64(metadata.reply->fingerprint);
}

/// `request`: null if it is not wanted.
std::optional<request_metadata> read(std::string_view bytes, elided_request* request) {
  crdt::varint_reader in{bytes};
  std::optional read{request_metadata{{in.fixed64()}, {in.varint()}, in.fixed64(), in.text()}};
  if (!in.at_end()) {
    const auto head = in.varint();
    in.require(head / 2 <= read->sequence.value);
    auto& reply = read->reply.emplace();
    reply.first_open = {read->sequence.value - head / 2};
    reply.reply_body = in.text();
    reply.single_ack = head % 2 != 0;
    if (!in.at_end()) {
      reply.idempotency_key = in.fixed64();
      reply.fingerprint = in.fixed64();
    }
    if (!in.at_end() && request != nullptr) *request = {in.fixed64(), in.text(), in.varint()};
  }
  if (!in.ok()) read.reset();
  return read;
}

}  // namespace

std::string encode(const request_metadata& metadata) {
  std::string bytes;
  encode(metadata, {}, bytes);
  return bytes;
}

[[gnu::flatten]] std::optional<request_metadata> decode_metadata(std::string_view bytes) {
  return read(bytes, nullptr);
}

[[gnu::flatten]] void encode(const request_metadata& metadata,
                             const std::vector<crdt::change>& changes, std::string& into) {
  into.clear();
  const auto same = metadata.reply && !changes.empty()
                        ? common_suffix_bytes(metadata.body, changes.front().value)
                        : 0;
  crdt::varint_writer out{into};
  if (same < elided_bytes_min) {
    encode(metadata, false, out);
  } else {
    encode({metadata.session, metadata.sequence, 0, {}, metadata.reply}, true, out);
    out.fixed64(metadata.type);
    out.text(metadata.body.substr(0, metadata.body.size() - same));
    out.varint(same);
  }
  out.flush();
}

std::string expand_metadata(const crdt::entry& source) {
  elided_request request;
  auto metadata = read(source.metadata, &request);
  const auto value = source.changes.empty() ? std::string_view{} : source.changes.front().value;
  if (!metadata || request.elided_bytes == 0 || request.elided_bytes > value.size())
    return source.metadata;
  const auto body =
      std::string{request.prefix} + std::string{value.substr(value.size() - request.elided_bytes)};
  metadata->type = request.type;
  metadata->body = body;
  return encode(*metadata);
}

}  // namespace understudy::multi_writer
