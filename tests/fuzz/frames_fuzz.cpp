// Fuzz target for the bytes that a peer sends. The first input byte selects whether the rest is a
// raw socket stream or one payload that gets a valid header. The second byte sets the read size.
// The result must not depend on the read size, and reading an accepted frame must not throw.
#include "messages/wire.hpp"
#include "tests/fuzz/frame_traversal.hpp"

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <vector>

namespace {

void require(bool holds) {
  if (!holds) std::abort();
}

void read_back(const understudy::frame& f) {
  understudy::frame again;
  require(understudy::frame::decode(f.payload(), {}, again) == understudy::frame_error::none);
  require(again.type() == f.type() && again.head().to == f.head().to);
  require(std::ranges::equal(again.payload(), f.payload()));
}

struct outcome {
  std::size_t frames = 0;
  std::size_t rejected = 0;
  understudy::frame_error ended = understudy::frame_error::none;

  bool operator==(const outcome&) const = default;
};

outcome read_in_chunks(std::span<const std::byte> stream, std::size_t chunk, bool traverse_fields) {
  understudy::wire_reader reader{{.bytes_max = 1u << 20, .nesting_max = 32}};
  outcome result;
  const auto each = [&](const understudy::frame& f) {
    ++result.frames;
    if (!traverse_fields) return;
    read_back(f);
    understudy::fuzz::traverse_frame(f);
  };
  for (std::size_t at = 0; at < stream.size(); at += chunk)
    result.ended = reader.consume(stream.subspan(at, std::min(chunk, stream.size() - at)), each,
                                  [&](understudy::frame_error) { ++result.rejected; });
  require(reader.buffered() <= stream.size());
  return result;
}

std::vector<std::byte> under_valid_header(std::span<const std::byte> payload) {
  std::vector<std::byte> padded{payload.begin(), payload.end()};
  padded.resize((padded.size() + 7) / 8 * 8);
  const auto header = understudy::wire_header(padded);
  padded.insert(padded.begin(), header.begin(), header.end());
  return padded;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size < 2) return 0;
  const auto input = std::as_bytes(std::span{data, size}).subspan(2);
  const std::size_t chunk = 1u + data[1];
  const auto stream =
      data[0] % 2 == 0 ? std::vector(input.begin(), input.end()) : under_valid_header(input);
  if (stream.empty()) return 0;
  const auto whole = read_in_chunks(stream, stream.size(), true);
  require(whole == read_in_chunks(stream, chunk, false));
  return 0;
}
