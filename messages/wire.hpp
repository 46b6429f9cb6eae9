#pragma once
/// The encoding of frames (messages between actors) on a byte stream, as used by the links between
/// nodes and by the fuzzer. Each frame is an 8-byte header (payload size and checksum, little
/// endian) followed by the payload.
///
/// To avoid head-of-line blocking, a large frame can be split into fragments that are interleaved
/// with other frames. The header of a fragment sets the lowest bit of the size field as a flag,
/// which is not part of the size. The payload of a fragment starts with two u32 values: the size of
/// the whole frame's payload and the offset of this fragment. The fragments of a frame arrive in
/// order, and before any fragment of the next frame.
///
/// A malformed frame (frame_error::malformed) is skipped, and the stream continues. A checksum
/// mismatch or an invalid header (the size is too large or not a multiple of 8) ends the stream,
/// because the following bytes cannot be trusted.

#include "messages/frame.hpp"

#include <array>
#include <optional>
#include <utility>
#include <vector>

namespace understudy {

constexpr std::size_t wire_header_bytes = 8;

/// Returns the header that precedes the payload of `f` on a stream.
std::array<std::byte, wire_header_bytes> wire_header(const frame& f);
/// Returns the header for an arbitrary payload. Tests and simulated faulty links use this overload
/// to send invalid frames.
std::array<std::byte, wire_header_bytes> wire_header(std::span<const std::byte> payload);

/// Appends the header and the whole payload of `f` to `stream`.
void append_frame(std::vector<char>& stream, const frame& f);
/// Appends to `stream` a fragment with up to `bytes` bytes of the payload of `f`, starting at
/// `offset`. `bytes` must be a multiple of 8. Returns the offset of the next fragment, or f.size()
/// after the last fragment.
std::size_t append_fragment(std::vector<char>& stream, const frame& f, std::size_t offset,
                            std::size_t bytes);

/// Splits a byte stream into frames. A frame that is complete within one consume() call is decoded
/// without intermediate buffering. The reader buffers at most one partial frame and one fragmented
/// frame. Memory is committed only for bytes that have arrived, never for a length that a peer
/// merely announces.
class wire_reader {
 public:
  explicit wire_reader(const frame_limits& limits = {}) : limits_(limits) {}

  /// Processes the next bytes of the stream. Calls on_frame(frame) for each complete frame and
  /// on_error(frame_error) for each rejected frame. Returns frame_error::none, or a fatal error.
  /// After a fatal error, the reader ignores all input and the caller must close the stream.
  template <class OnFrame, class OnError>
  frame_error consume(std::span<const std::byte> bytes, OnFrame&& on_frame, OnError&& on_error) {
    frame f;
    auto error = frame_error::none;
    while (next(bytes, f, error)) {
      if (error != frame_error::none)
        on_error(error);
      else if (!f.empty())  // `f` stays empty until the last fragment of a frame arrives.
        on_frame(std::exchange(f, {}));
    }
    return fatal_error_;
  }

  /// Returns the number of buffered bytes. A fragmented frame counts with its full size.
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

/// Decodes a datagram. Returns nullopt unless the datagram holds exactly one valid frame, including
/// the header.
std::optional<frame> read_datagram(std::span<const std::byte> datagram);

}  // namespace understudy
