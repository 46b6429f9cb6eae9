#include "messages/wire.hpp"

#include <xxhash.h>

#include <algorithm>
#include <bit>
#include <cstring>
#include <memory>
#include <span>

namespace understudy {

namespace {

static_assert(std::endian::native == std::endian::little,
              "the wire header is written in native byte order, which must be little endian");

// The receive buffer is freed after a large frame has grown the buffer beyond this size.
constexpr std::size_t buffer_capacity_max = 1u << 20;

constexpr std::uint32_t fragment_bit = 1;

struct header {
  std::uint32_t size;
  std::uint32_t checksum;
};
static_assert(sizeof(header) == wire_header_bytes);

/// Precedes the bytes of a fragment.
struct fragment_header {
  std::uint32_t frame_size;
  std::uint32_t offset;
};

// Computes the wire checksum. `kind` is fragment_bit or 0, and seeds the hash so that a corrupted
// fragment flag is detected.
std::uint32_t checksum(std::span<const std::byte> payload, std::uint32_t kind = 0) {
  return static_cast<std::uint32_t>(XXH3_64bits_withSeed(payload.data(), payload.size(), kind));
}

header read_header(std::span<const std::byte> front) {
  header parsed;
  std::memcpy(&parsed, front.data(), sizeof parsed);
  return parsed;
}

void append_bytes(std::vector<char>& stream, std::span<const std::byte> bytes) {
  const auto* first = reinterpret_cast<const char*>(bytes.data());
  stream.insert(stream.end(), first, first + bytes.size());
}

}  // namespace

std::array<std::byte, wire_header_bytes> wire_header(const frame& f) {
  if (f.is_contiguous()) return wire_header(f.payload());
  // The frame shares segments with other frames, so the checksum is computed incrementally.
  const std::unique_ptr<XXH3_state_t, decltype(&XXH3_freeState)> hash_state{XXH3_createState(),
                                                                            &XXH3_freeState};
  XXH3_64bits_reset(hash_state.get());
  f.for_each_fragment(0, f.size(), [&](auto fragment) {
    XXH3_64bits_update(hash_state.get(), fragment.data(), fragment.size());
  });
  const header prefix{static_cast<std::uint32_t>(f.size()),
                      static_cast<std::uint32_t>(XXH3_64bits_digest(hash_state.get()))};
  return std::bit_cast<std::array<std::byte, wire_header_bytes>>(prefix);
}

std::array<std::byte, wire_header_bytes> wire_header(std::span<const std::byte> payload) {
  const header prefix{static_cast<std::uint32_t>(payload.size()), checksum(payload)};
  return std::bit_cast<std::array<std::byte, wire_header_bytes>>(prefix);
}

void append_frame(std::vector<char>& stream, const frame& f) {
  append_bytes(stream, wire_header(f));
  f.for_each_fragment(0, f.size(), [&stream](auto fragment) { append_bytes(stream, fragment); });
}

std::size_t append_fragment(std::vector<char>& stream, const frame& f, std::size_t offset,
                            std::size_t bytes) {
  const auto end = std::min(offset + bytes, f.size());
  const fragment_header position{static_cast<std::uint32_t>(f.size()),
                                 static_cast<std::uint32_t>(offset)};
  const auto begin = stream.size();
  stream.resize(begin + wire_header_bytes);
  append_bytes(stream, std::as_bytes(std::span{&position, 1}));
  f.for_each_fragment(offset, end, [&stream](auto fragment) { append_bytes(stream, fragment); });
  const auto payload = std::as_bytes(std::span{stream}.subspan(begin + wire_header_bytes));
  const header prefix{static_cast<std::uint32_t>(payload.size()) | fragment_bit,
                      checksum(payload, fragment_bit)};
  std::memcpy(stream.data() + begin, &prefix, sizeof prefix);
  return end;
}

// Removes the next complete frame or fragment from the front of `bytes`, and sets `error` if the
// frame is invalid. Returns false if more bytes are needed or a fatal error has ended the stream.
bool wire_reader::next(std::span<const std::byte>& bytes, frame& f, frame_error& error) {
  if (fatal_error_ != frame_error::none) return false;
  if (!partial_.empty()) {
    if (!complete_partial(bytes)) return false;
    error = decode(partial_, f);
    partial_.clear();
    if (partial_.capacity() > buffer_capacity_max) partial_.shrink_to_fit();
  } else {
    const auto count = bytes_needed(bytes);
    if (fatal_error_ != frame_error::none) return false;
    if (bytes.size() < count) {
      partial_.assign(bytes.begin(), bytes.end());
      bytes = {};
      return false;
    }
    error = decode(bytes.first(count), f);
    bytes = bytes.subspan(count);
  }
  return fatal_error_ == frame_error::none;
}

bool wire_reader::complete_partial(std::span<const std::byte>& bytes) {
  for (;;) {
    const auto count = bytes_needed(partial_);
    if (fatal_error_ != frame_error::none) return false;
    if (partial_.size() == count) return true;
    const auto chunk = bytes.first(std::min(count - partial_.size(), bytes.size()));
    if (chunk.empty()) return false;
    partial_.insert(partial_.end(), chunk.begin(), chunk.end());
    bytes = bytes.subspan(chunk.size());
  }
}

// Returns the size of the frame that starts at `front`, including the header. Returns the header
// size while the header is incomplete.
std::size_t wire_reader::bytes_needed(std::span<const std::byte> front) {
  if (front.size() < wire_header_bytes) return wire_header_bytes;
  const std::size_t size = read_header(front).size & ~fragment_bit;
  if (size > limits_.bytes_max)
    fatal_error_ = frame_error::oversized;
  else if (size == 0 || size % sizeof(capnp::word) != 0)
    fatal_error_ = frame_error::corrupted;
  return wire_header_bytes + size;
}

std::optional<frame> read_datagram(std::span<const std::byte> datagram) {
  wire_reader reader{{.bytes_max = datagram.size()}};
  std::vector<frame> frames;
  const auto error = reader.consume(
      datagram, [&frames](frame f) { frames.push_back(std::move(f)); }, [](frame_error) {});
  if (error != frame_error::none || frames.size() != 1 || reader.buffered() != 0)
    return std::nullopt;
  return std::move(frames.front());
}

frame_error wire_reader::decode(std::span<const std::byte> bytes, frame& f) {
  const auto payload = bytes.subspan(wire_header_bytes);
  const auto prefix = read_header(bytes);
  const auto kind = prefix.size & fragment_bit;
  if (checksum(payload, kind) != prefix.checksum) return fatal_error_ = frame_error::corrupted;
  return kind != 0 ? add_fragment(payload, f) : frame::decode(payload, limits_, f);
}

// Adds a fragment to the frame that is being reassembled. Sets `f` only after the last fragment.
frame_error wire_reader::add_fragment(std::span<const std::byte> fragment, frame& f) {
  fragment_header position;
  std::memcpy(&position, fragment.data(), sizeof position);
  const auto bytes = fragment.subspan(sizeof position);
  if (position.frame_size > limits_.bytes_max) return fatal_error_ = frame_error::oversized;
  if (position.frame_size == 0 || position.frame_size % sizeof(capnp::word) != 0)
    return fatal_error_ = frame_error::corrupted;
  if (!reassembler_) reassembler_.emplace(position.frame_size);
  auto& reassembler = *reassembler_;
  if (bytes.empty() || reassembler.size() != position.frame_size ||
      reassembler.received() != position.offset ||
      bytes.size() > reassembler.size() - reassembler.received())
    return fatal_error_ = frame_error::corrupted;
  reassembler.append(bytes);
  if (reassembler.received() < reassembler.size()) return frame_error::none;
  const auto error = reassembler.finish(limits_, f);
  reassembler_.reset();
  return error;
}

}  // namespace understudy
