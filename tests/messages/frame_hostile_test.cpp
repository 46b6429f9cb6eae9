// Unit tests for frame decoding with malformed payloads, which a hostile or broken peer can send
// with a valid checksum.
#include "tests/messages/frame_samples.hpp"

#include <capnp/any.h>
#include <gtest/gtest.h>

#include <cstring>
#include <random>

#include "messages/cluster.capnp.h"
#include "tests/actors/replication/multi_writer/crdt/merges.capnp.h"

namespace understudy::test {
namespace {

/// Builds a single-segment payload: the segment table, followed by `words`.
bytes payload_of(const std::vector<std::uint64_t>& words) {
  std::vector<std::uint64_t> all{static_cast<std::uint64_t>(words.size()) << 32};
  all.insert(all.end(), words.begin(), words.end());
  bytes encoded(all.size() * 8);
  std::memcpy(encoded.data(), all.data(), encoded.size());
  return encoded;
}

constexpr std::uint64_t struct_pointer(std::uint64_t offset, std::uint64_t data,
                                       std::uint64_t pointers) {
  return (offset << 2) | (data << 32) | (pointers << 48);
}
constexpr std::uint64_t pointer_list(std::uint64_t offset, std::uint64_t count) {
  return 1 | (offset << 2) | (6ull << 32) | (count << 35);
}

/// Builds a payload with a valid root pointer and envelope. `body` is the body pointer, and the
/// words of `more` follow the envelope. The default `type` is unknown to the program.
bytes payload_with_body(std::uint64_t body, const std::vector<std::uint64_t>& more = {},
                        std::uint64_t type = 77) {
  std::vector<std::uint64_t> words{struct_pointer(0, 5, 1), type, 11, 12, 13, 14, body};
  words.insert(words.end(), more.begin(), more.end());
  return payload_of(words);
}

frame_error decoded(const bytes& payload, const frame_limits& limits = {}) {
  frame f;
  return frame::decode(payload, limits, f);
}

bytes wire_bytes_of(const frame& f) {
  return {f.payload().begin(), f.payload().end()};
}

TEST(HostileFrame, MustNotBeTruncated) {
  const auto whole = wire_bytes_of(hello_frame("a"));
  EXPECT_EQ(decoded({}), frame_error::truncated);
  for (std::size_t cut = 1; cut < whole.size(); ++cut) {
    const bytes part{whole.begin(), whole.end() - static_cast<std::ptrdiff_t>(cut)};
    EXPECT_NE(decoded(part), frame_error::none) << cut;
  }
}

TEST(HostileFrame, MustNotHaveTrailingBytes) {
  auto longer = wire_bytes_of(hello_frame("a"));
  longer.resize(longer.size() + 8);
  EXPECT_EQ(decoded(longer), frame_error::malformed);
}

TEST(HostileFrame, MustBeWithinTheSizeLimit) {
  const auto f = append_frame(1, 1000);
  EXPECT_EQ(decoded(wire_bytes_of(f), {.bytes_max = f.size()}), frame_error::none);
  EXPECT_EQ(decoded(wire_bytes_of(f), {.bytes_max = f.size() - 8}), frame_error::oversized);
}

TEST(HostileFrame, MustHaveATypeAndABody) {
  EXPECT_EQ(decoded(payload_with_body(struct_pointer(0, 0, 0))), frame_error::malformed);
  EXPECT_EQ(decoded(payload_with_body(struct_pointer(0, 1, 0), {5})), frame_error::none);
  EXPECT_EQ(decoded(payload_with_body(0)), frame_error::malformed);
  EXPECT_EQ(decoded(payload_of({0})), frame_error::malformed);
  EXPECT_EQ(decoded(payload_of({})), frame_error::malformed);
  auto untyped = payload_with_body(struct_pointer(0, 1, 0), {5});
  std::fill_n(untyped.begin() + 16, 8, std::byte{0});
  EXPECT_EQ(decoded(untyped), frame_error::malformed);
}

TEST(HostileFrame, MustNotHaveOutOfBoundsPointers) {
  EXPECT_EQ(decoded(payload_with_body(struct_pointer(1000, 1, 0))), frame_error::malformed);
  EXPECT_EQ(decoded(payload_with_body(struct_pointer(0, 0xffff, 0xffff))), frame_error::malformed);
  EXPECT_EQ(decoded(payload_with_body(pointer_list(0, (1u << 29) - 1))), frame_error::malformed);
  EXPECT_EQ(decoded(payload_with_body(pointer_list((1u << 29), 1))), frame_error::malformed);
  const std::uint64_t far = 2 | (4ull << 32);  // a far pointer to segment 4, which does not exist
  EXPECT_EQ(decoded(payload_with_body(far)), frame_error::malformed);
}

TEST(HostileFrame, MustNotNestTooDeeply) {
  const auto nested = [](int depth) {  // a chain of structs, each pointing to the next word
    std::vector<std::uint64_t> words(static_cast<std::size_t>(depth - 1), struct_pointer(0, 0, 1));
    words.push_back(0);
    return payload_with_body(struct_pointer(0, 0, 1), words);
  };
  EXPECT_EQ(decoded(nested(45)), frame_error::none) << "a client's 32 levels, and the envelopes";
  EXPECT_EQ(decoded(nested(70)), frame_error::malformed);
  EXPECT_EQ(decoded(nested(1'000'000)), frame_error::malformed);
}

TEST(HostileFrame, MustNotHavePointerCycles) {
  // The body's only pointer points back at the body.
  const std::uint64_t back = struct_pointer((1ull << 30) - 1, 0, 1) & ~0x100000000ull;
  EXPECT_EQ(decoded(payload_with_body(struct_pointer(0, 0, 1), {back | (0ull << 32)})),
            frame_error::malformed);
}

TEST(HostileFrame, MustNotAmplifyReads) {
  // 2000 pointers refer to the same list of 8,000 bytes, so 16 kB of pointers read as 16 MB.
  constexpr std::uint64_t count = 2000;
  std::vector<std::uint64_t> words;
  for (std::uint64_t i = 0; i < count; ++i)
    words.push_back(1 | ((count - 1 - i) << 2) | (2ull << 32) | (8000ull << 35));
  words.resize(count + 1000);
  EXPECT_EQ(decoded(payload_with_body(struct_pointer(0, 0, count), words)), frame_error::malformed);
}

TEST(HostileFrame, MustNotHaveAHugeListOfEmptyElements) {
  const auto with_requests = [](const std::vector<std::uint64_t>& list) {
    return decoded(
        payload_with_body(struct_pointer(0, 0, 1), list, capnp::typeId<message::SubmitBatch>()));
  };
  const std::uint64_t struct_list = 1 | (7ull << 32);
  // The offset of a tag is the element count.
  EXPECT_EQ(with_requests({struct_list, struct_pointer(3, 0, 0)}), frame_error::none);
  EXPECT_EQ(with_requests({struct_list, struct_pointer(1u << 28, 0, 0)}), frame_error::malformed);
  const std::uint64_t voids = 1 | (((1ull << 29) - 1) << 35);
  EXPECT_EQ(with_requests({voids}), frame_error::malformed);
}

TEST(ValidFrame, CanBeReadAnyNumberOfTimes) {
  const auto segmented = append_frame(2, 40, /*words_hint=*/1);
  frame received;
  ASSERT_EQ(frame::decode(segmented.payload(), {}, received), frame_error::none);
  for (const auto& each : {segmented, received}) {
    opened_frame opened{each};
    const auto append = opened.body<message::AppendRequest>();
    for (int i = 0; i < 10'000; ++i) ASSERT_EQ(append.getEntries()[1].size(), 40u);
  }
}

// Most frames of one segment are read without an arena, which this one needs.
TEST(ValidFrame, MayHaveAFarPointerIntoItsOnlySegment) {
  const std::uint64_t far = 2 | (7ull << 3);  // The landing pad is the word after the envelope.
  const auto payload =
      payload_with_body(far, {struct_pointer(0, 1, 0), 42}, capnp::typeId<message::OpenSession>());
  frame received;
  ASSERT_EQ(frame::decode(payload, {}, received), frame_error::none);
  EXPECT_EQ(opened_frame{received}.body<message::OpenSession>().getNonce(), 42u);
}

TEST(ValidFrame, MayHaveALargerEnvelopeFromALaterVersion) {
  const auto type = capnp::typeId<message::OpenSession>();
  const auto payload = payload_of(
      {struct_pointer(0, 6, 2), type, 11, 12, 13, 14, 15, struct_pointer(1, 1, 0), 0, 42});
  frame received;
  ASSERT_EQ(frame::decode(payload, {}, received), frame_error::none);
  EXPECT_EQ(opened_frame{received}.body<message::OpenSession>().getNonce(), 42u);
}

TEST(ValidFrame, MayHaveAnyInstantiationOfAGenericType) {
  const auto text =
      make_frame<merges::Box<capnp::Text>>({}, [](auto box) { box.setContent("text"); });
  const auto note =
      make_frame<merges::Box<merges::Note>>({}, [](auto box) { box.initContent().setId(1); });
  EXPECT_EQ(decoded(wire_bytes_of(text)), frame_error::none);
  EXPECT_EQ(decoded(wire_bytes_of(note)), frame_error::none);
}

TEST(HostileFrame, MustNotHaveTooManySegments) {
  for (std::uint32_t count_less_one :
       {511u, 512u, 100'000u, 0x7fffffffu, 0xfffffffeu, 0xffffffffu}) {
    bytes table((std::size_t{count_less_one} & 0xfffff) / 2 * 8 + 64);
    std::memcpy(table.data(), &count_less_one, sizeof count_less_one);
    EXPECT_NE(decoded(table), frame_error::none) << count_less_one;
  }
}

TEST(HostileFrame, MustHaveAStructAsBody) {
  const std::uint64_t capability = 3;
  EXPECT_EQ(decoded(payload_with_body(capability)), frame_error::malformed);
  EXPECT_EQ(decoded(payload_with_body(pointer_list(0, 1), {0})), frame_error::malformed);
}

/// Returns true if frame::decode() accepts `payload`. Fails if reading the frame then throws.
bool is_accepted_and_readable(const bytes& payload) {
  frame f;
  if (frame::decode(payload, {}, f) != frame_error::none) return false;
  opened_frame opened{f};
  if (f.type() == capnp::typeId<message::AppendRequest>()) {
    EXPECT_NO_THROW((void)kj::str(opened.body<message::AppendRequest>()));
  } else if (f.type() == capnp::typeId<message::ControllerRequest>()) {
    EXPECT_NO_THROW((void)kj::str(opened.body<message::ControllerRequest>()));
  }
  return true;
}

TEST(HostileFrame, OfRandomBytesIsRejectedOrReadable) {
  std::mt19937_64 random{20260725};
  for (int round = 0; round < 20'000; ++round) {
    std::vector<std::uint64_t> words(1 + random() % 40);
    for (auto& word : words) word = random() >> (random() % 64);
    is_accepted_and_readable(payload_with_body(random() >> (random() % 64), words,
                                               capnp::typeId<message::AppendRequest>()));
  }
}

TEST(HostileFrame, WithAnyBitFlippedIsRejectedOrReadable) {
  const auto in_union = make_frame<message::ControllerRequest>(
      {}, [](auto request) { request.initCommand().initAddSchemas().initCatalog(8); });
  for (const auto& intact : {wire_bytes_of(append_frame(3, 40)), wire_bytes_of(in_union)}) {
    EXPECT_TRUE(is_accepted_and_readable(intact));
    for (std::size_t bit = 0; bit < intact.size() * 8; ++bit) {
      auto damaged = intact;
      damaged[bit / 8] ^= std::byte{1} << (bit % 8);
      is_accepted_and_readable(damaged);
    }
  }
}

}  // namespace
}  // namespace understudy::test
