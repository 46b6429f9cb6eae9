#include "actors/multi_writer/notes.hpp"

#include "runtime/versions/varint.hpp"

#include <algorithm>
#include <cstring>
#include <utility>

// session (8 bytes), sequence, type (8 bytes), body; then, where the answer is noted: how many
// requests before this one may be open, twice, and 1 more if its client is told as soon as one disk
// has it; reply; then, where it has a name: name and mark (8 bytes each). Where the request's end
// is left out, type and body are 0 and empty, name and mark are there, and then: type (8 bytes),
// what there is of the body, how many bytes the value of the entry's first change ends it with.

namespace us::multi_writer {

namespace {

/// Less is not worth the words that tell of it.
constexpr std::size_t left_out_min = 64;

struct shortened_request {
  std::uint64_t type = 0;
  std::string_view begin;
  std::size_t left_out = 0;
};

/// How many bytes, in whole words: each SET compares its value.
std::size_t same_at_end(std::string_view x, std::string_view y) {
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

/// `named`: name and mark are written even if there is no name.
void encode(const request_notes& what, bool named, crdt::varint_writer& out) {
  out.fixed64(what.session.value);
  out.varint(what.sequence.value);
  out.fixed64(what.type);
  out.text(what.body);
  if (!what.reply) return;
  const auto open = what.sequence.value - what.reply->first_open.value;
  out.varint(2 * open + (what.reply->alone ? 1 : 0));
  out.text(what.reply->reply);
  if (what.reply->name == 0 && !named) return;
  out.fixed64(what.reply->name);
  out.fixed64(what.reply->mark);
}

/// `request`: null if it is not wanted.
std::optional<request_notes> read(std::string_view notes, shortened_request* request) {
  crdt::varint_reader in{notes};
  std::optional read{request_notes{{in.fixed64()}, {in.varint()}, in.fixed64(), in.text()}};
  if (!in.at_end()) {
    const auto head = in.varint();
    in.require(head / 2 <= read->sequence.value);
    auto& reply = read->reply.emplace();
    reply.first_open = {read->sequence.value - head / 2};
    reply.reply = in.text();
    reply.alone = head % 2 != 0;
    if (!in.at_end()) {
      reply.name = in.fixed64();
      reply.mark = in.fixed64();
    }
    if (!in.at_end() && request != nullptr) *request = {in.fixed64(), in.text(), in.varint()};
  }
  if (!in.ok()) read.reset();
  return read;
}

}  // namespace

std::string encode(const request_notes& what) {
  std::string notes;
  encode(what, {}, notes);
  return notes;
}

[[gnu::flatten]] std::optional<request_notes> read_notes(std::string_view notes) {
  return read(notes, nullptr);
}

[[gnu::flatten]] void encode(const request_notes& what, const std::vector<crdt::change>& made,
                             std::string& into) {
  into.clear();
  const auto same = what.reply && !made.empty() ? same_at_end(what.body, made.front().value) : 0;
  crdt::varint_writer out{into};
  if (same < left_out_min) {
    encode(what, false, out);
  } else {
    encode({what.session, what.sequence, 0, {}, what.reply}, true, out);
    out.fixed64(what.type);
    out.text(what.body.substr(0, what.body.size() - same));
    out.varint(same);
  }
  out.flush();
}

std::string whole_notes(const crdt::entry& of) {
  shortened_request request;
  auto what = read(of.metadata, &request);
  const auto value = of.changes.empty() ? std::string_view{} : of.changes.front().value;
  if (!what || request.left_out == 0 || request.left_out > value.size()) return of.metadata;
  const auto body =
      std::string{request.begin} + std::string{value.substr(value.size() - request.left_out)};
  what->type = request.type;
  what->body = body;
  return encode(*what);
}

}  // namespace us::multi_writer
