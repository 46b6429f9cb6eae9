#pragma once
/// Frames as bytes on a stream: an 8-byte header (size and checksum of the payload,
/// little endian), then the payload. Used by links, and by the fuzzer.
///
/// A large frame may go in pieces, with other frames between them, so that nobody waits for all of
/// it. A piece has the lowest bit of its size set, which is not counted; its payload begins with
/// two u32: how long the frame's payload is, and where in it this piece belongs. The pieces of one
/// frame come in order, and before those of the next one.
///
/// Errors: a bad frame (frame_error::malformed) is skipped, the stream goes on; a bad
/// header (oversized, or a size that is no multiple of 8) or checksum ends the stream:
/// nothing after it can be trusted.

#include "messages/frame.hpp"

#include <array>
#include <optional>
#include <utility>
#include <vector>

namespace understudy {

constexpr std::size_t wire_header_bytes = 8;

/// Header for a frame; the payload follows it.
std::array<std::byte, wire_header_bytes> wire_header(const frame& f);
/// The same for any bytes: what a test or a damaged link puts on a stream.
std::array<std::byte, wire_header_bytes> wire_header(std::span<const std::byte> payload);

/// Appends the header and the whole payload of `f` to `stream`.
void append_frame(std::vector<char>& stream, const frame& f);
/// Appends a piece of f's payload, from byte `at` on, with its header; `bytes` of it at most, a
/// multiple of 8. Returns where the next one begins: f.size() after the last.
std::size_t append_fragment(std::vector<char>& stream, const frame& f, std::size_t offset,
                            std::size_t bytes);

/// Splits a stream of bytes into frames. Frames that lie whole in what is consumed are read
/// in place; at most one partial frame is buffered, and one that comes in pieces. Memory is used
/// only for bytes that have arrived, never for a length that a peer claims.
class wire_reader {
 public:
  explicit wire_reader(const frame_limits& limits = {}) : limits_(limits) {}

  /// Takes bytes; calls `each(frame)` per whole frame and `bad(frame_error)` per refused
  /// one. Returns none, or why the stream must be closed: then nothing more is read from it.
  template <class OnFrame, class OnError>
  frame_error consume(std::span<const std::byte> bytes, OnFrame&& on_frame, OnError&& on_error) {
    frame f;
    auto error = frame_error::none;
    while (next(bytes, f, error)) {
      if (error != frame_error::none)
        on_error(error);
      else if (!f.empty())  // else it was a piece
        on_frame(std::exchange(f, {}));
    }
    return fatal_error_;
  }

  /// Of a frame in pieces: all that it will take.
  std::size_t buffered() const {
    return partial_.size() + (reassembler_ ? reassembler_->size() : 0);
  }

 private:
  bool next(std::span<const std::byte>& bytes, frame& f, frame_error& error);
  bool complete_partial(std::span<const std::byte>& bytes);
  std::size_t bytes_needed(std::span<const std::byte> front);
  frame_error decode(std::span<const std::byte> bytes, frame& f);
  frame_error add_fragment(std::span<const std::byte> fragment, frame& f);

  frame_limits limits_;
  std::vector<std::byte> partial_;
  std::optional<frame_reassembler> reassembler_;
  frame_error fatal_error_ = frame_error::none;
};

/// The frame that a datagram is: one, whole, with its header. nullopt: it is something else.
std::optional<frame> read_datagram(std::span<const std::byte> datagram);

}  // namespace understudy
