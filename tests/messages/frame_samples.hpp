#pragma once
/// Sample frames for tests, and helpers that convert between frames and wire streams.

#include "messages/frame.hpp"
#include "messages/text.hpp"
#include "messages/wire.hpp"

#include <memory>
#include <string>
#include <vector>

#include "messages/leader_follower.capnp.h"
#include "messages/link.capnp.h"
#include "messages/request.capnp.h"

namespace understudy::test {

using bytes = std::vector<std::byte>;

inline envelope sample_envelope() {
  return {0, {node_id{11}, actor_key{12}}, actor_key{13}, epoch{14}};
}

inline frame hello_frame(const std::string& node) {
  return make_frame<message::Hello>(sample_envelope(), [&](message::Hello::Builder hello) {
    hello.setVersion(1);
    hello.setCluster("demo");
    hello.setNode(node);
  });
}

/// Returns an AppendRequest with `count` entries of `size` bytes. A large frame has several
/// segments.
inline frame append_frame(unsigned count, std::size_t size, std::size_t words_hint = 64) {
  const std::string entry(size, 'e');
  return make_frame<message::AppendRequest>(
      sample_envelope(),
      [&](message::AppendRequest::Builder append) {
        append.setPreviousIndex(7);
        auto entries = append.initEntries(count);
        for (unsigned i = 0; i < count; ++i)
          entries.set(i, {reinterpret_cast<const unsigned char*>(entry.data()), entry.size()});
      },
      words_hint);
}

/// Returns an AppendRequest that references `entry` as external data instead of copying the entry.
inline frame referring_frame(const std::shared_ptr<const std::string>& entry) {
  return make_frame<message::AppendRequest>(
      sample_envelope(),
      [&](message::AppendRequest::Builder append) {
        append.setPreviousIndex(7);
        const auto all = capnp::Orphanage::getForMessageContaining(append);
        append.initEntries(1).adopt(0, all.referenceExternalData(data_of(*entry)));
      },
      64, {entry});
}

inline void append_to(bytes& stream, const frame& f) {
  const auto header = wire_header(f);
  stream.insert(stream.end(), header.begin(), header.end());
  const auto payload = f.payload();
  stream.insert(stream.end(), payload.begin(), payload.end());
}

inline bytes stream_of(const std::vector<frame>& frames) {
  bytes stream;
  for (const auto& f : frames) append_to(stream, f);
  return stream;
}

/// Returns a stream with `f` in fragments of `size` bytes. The frame `between` follows each
/// fragment except the last.
inline bytes fragmented_stream(const frame& f, std::size_t size, const frame& between) {
  bytes stream;
  for (std::size_t at = 0; at < f.size();) {
    std::vector<char> fragment;
    at = append_fragment(fragment, f, at, size);
    const auto encoded = std::as_bytes(std::span{fragment});
    stream.insert(stream.end(), encoded.begin(), encoded.end());
    if (at < f.size()) append_to(stream, between);
  }
  return stream;
}

/// Prepends a valid wire header to an arbitrary payload, as a hostile peer could.
inline bytes with_wire_header(std::span<const std::byte> payload) {
  const auto header = wire_header(payload);
  bytes stream{header.begin(), header.end()};
  stream.insert(stream.end(), payload.begin(), payload.end());
  return stream;
}

/// The frames and errors that a wire_reader produced from a stream.
struct wire_read_result {
  std::vector<frame> frames;
  std::vector<frame_error> bad;
  frame_error ended = frame_error::none;
};

inline void feed(wire_reader& reader, std::span<const std::byte> part, wire_read_result& into) {
  into.ended = reader.consume(
      part, [&](frame f) { into.frames.push_back(std::move(f)); },
      [&](frame_error error) { into.bad.push_back(error); });
}

inline wire_read_result read_all(std::span<const std::byte> stream,
                                 const frame_limits& limits = {}) {
  wire_reader reader{limits};
  wire_read_result result;
  feed(reader, stream, result);
  return result;
}

}  // namespace understudy::test
