// Unit tests for wire_reader with corrupt and hostile byte streams.
#include "tests/messages/frame_samples.hpp"

#include <gtest/gtest.h>

#include <cstring>
#include <random>

namespace understudy::test {
namespace {

bytes header_of(std::uint32_t size, std::uint32_t checksum) {
  bytes encoded(8);
  std::memcpy(encoded.data(), &size, 4);
  std::memcpy(encoded.data() + 4, &checksum, 4);
  return encoded;
}

TEST(HostileStream, FailsOnALengthAboveTheLimit) {
  const auto result = read_all(header_of(4096, 0), {.bytes_max = 4095});
  EXPECT_EQ(result.ended, frame_error::oversized);
}

TEST(HostileStream, FailsOnALengthThatIsZeroOrNotWordAligned) {
  EXPECT_EQ(read_all(header_of(0, 0)).ended, frame_error::corrupted);
  EXPECT_EQ(read_all(header_of(12, 0)).ended, frame_error::corrupted);
}

TEST(HostileStream, FailsAsSoonAsAnInvalidHeaderIsComplete) {
  wire_reader reader;
  wire_read_result result;
  const auto header = header_of(0xffffffff, 0);
  feed(reader, std::span{header}.first(7), result);
  EXPECT_EQ(result.ended, frame_error::none);
  feed(reader, std::span{header}.last(1), result);
  EXPECT_EQ(result.ended, frame_error::oversized);
}

TEST(HostileStream, StaysFailedAfterAnError) {
  wire_reader reader;
  wire_read_result result;
  feed(reader, header_of(12, 0), result);
  feed(reader, stream_of({hello_frame("a")}), result);
  EXPECT_EQ(result.ended, frame_error::corrupted);
  EXPECT_TRUE(result.frames.empty());
}

TEST(HostileStream, DoesNotBufferAnAnnouncedLengthInAdvance) {
  wire_reader reader;
  wire_read_result result;
  feed(reader, header_of(64u << 20, 0), result);
  EXPECT_EQ(result.ended, frame_error::none);
  EXPECT_EQ(reader.buffered(), 8u);
}

TEST(HostileStream, DeliversTheFramesBeforeTheCorruption) {
  auto stream = stream_of({hello_frame("a"), hello_frame("b")});
  stream.back() ^= std::byte{1};
  const auto result = read_all(stream);
  EXPECT_EQ(result.ended, frame_error::corrupted);
  EXPECT_EQ(result.frames.size(), 1u);
}

TEST(HostileStream, SkipsAMalformedFrameWithAValidChecksum) {
  auto stream = stream_of({hello_frame("a")});
  const auto bad = with_wire_header(bytes(64, std::byte{0x5a}));
  stream.insert(stream.end(), bad.begin(), bad.end());
  append_to(stream, hello_frame("b"));
  for (std::size_t cut = 0; cut <= stream.size(); ++cut) {
    wire_reader reader;
    wire_read_result result;
    feed(reader, std::span{stream}.first(cut), result);
    feed(reader, std::span{stream}.subspan(cut), result);
    EXPECT_EQ(result.ended, frame_error::none);
    EXPECT_EQ(result.bad, std::vector{frame_error::malformed}) << cut;
    EXPECT_EQ(result.frames.size(), 2u) << cut;
  }
}

TEST(HostileStream, NeverDeliversAFrameWithAFlippedBit) {
  const auto f = append_frame(2, 30);
  for (const auto& intact : {stream_of({f}), fragmented_stream(f, f.size(), f)})
    for (std::size_t bit = 0; bit < intact.size() * 8; ++bit) {
      auto damaged = intact;
      damaged[bit / 8] ^= std::byte{1} << (bit % 8);
      EXPECT_TRUE(read_all(damaged).frames.empty()) << bit;
    }
}

TEST(HostileStream, FailsOnAnOutOfSequenceFragment) {
  const auto f = append_frame(2, 100);
  const auto other = append_frame(2, 300);
  const auto fragments = [](const frame& from, const std::vector<std::size_t>& places) {
    std::vector<char> stream;
    for (const auto at : places) (void)append_fragment(stream, from, at, 64);
    return stream;
  };
  const auto ended = [](const std::vector<char>& stream, const frame_limits& limits = {}) {
    const auto result = read_all(std::as_bytes(std::span{stream}), limits);
    EXPECT_TRUE(result.frames.empty());
    return result.ended;
  };
  EXPECT_EQ(ended(fragments(f, {0, 64})), frame_error::none);
  EXPECT_EQ(ended(fragments(f, {64})), frame_error::corrupted) << "the first fragment is missing";
  EXPECT_EQ(ended(fragments(f, {0, 128})), frame_error::corrupted)
      << "a middle fragment is missing";
  EXPECT_EQ(ended(fragments(f, {0, 0})), frame_error::corrupted) << "a duplicate fragment";
  auto mixed = fragments(f, {0});
  const auto more = fragments(other, {64});
  mixed.insert(mixed.end(), more.begin(), more.end());
  EXPECT_EQ(ended(mixed), frame_error::corrupted) << "a fragment of another frame";
  EXPECT_EQ(ended(fragments(f, {0}), {.bytes_max = f.size() - 8}), frame_error::oversized);
}

TEST(HostileStream, OfRandomBytesYieldsNoFrames) {
  std::mt19937 random{99};
  for (int round = 0; round < 2000; ++round) {
    bytes noise(random() % 300);
    for (auto& each : noise) each = static_cast<std::byte>(random());
    EXPECT_TRUE(read_all(noise).frames.empty());
  }
}

}  // namespace
}  // namespace understudy::test
