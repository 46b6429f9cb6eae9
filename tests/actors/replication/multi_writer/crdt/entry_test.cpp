// Unit tests for the encoding of CRDT entry batches: round trips, delta compression and malformed
// input.
#include "actors/replication/multi_writer/crdt/entry.hpp"

#include <gtest/gtest.h>

#include <random>

namespace understudy::crdt {
namespace {

entry entry_of(dot id, version_vector seen, std::vector<change> changes) {
  seen.advance_to({id.origin, id.number - 1});
  return {id,
          {id.number * 1000},
          id.origin.value == 1 ? "a" : "b",
          std::move(seen),
          std::move(changes),
          "notes"};
}

std::vector<entry> some_entries() {
  const dot a5{{1}, 5};
  const dot b1{{2}, 1};
  version_vector seen_b;
  seen_b.advance_to(b1);
  version_vector seen_a;
  seen_a.advance_to(a5);
  seen_a.advance_to({{3}, 70});
  return {
      entry_of(b1, {}, {{change_kind::put, "k", "v", {}}}),
      entry_of(a5, seen_b, {{change_kind::put, "k", "w", b1}, {change_kind::clear, {}, {}, {}}}),
      entry_of({{2}, 2}, seen_a, {{change_kind::erase, "k", {}, a5}}),
      entry_of({{2}, 3}, seen_a, {{change_kind::put, "", "", {{2}, 2}}}),
      entry_of({{1}, 6}, seen_b, {})};
}

std::string encode_sample_batch(const std::vector<entry>& entries) {
  std::string bytes;
  entry_batch_writer to{bytes};
  for (const auto& each : entries) to.add(each);
  return bytes;
}

void expect_same(const entry& read, const entry& written) {
  EXPECT_EQ(read.id, written.id);
  EXPECT_EQ(read.timestamp, written.timestamp);
  EXPECT_EQ(read.node, written.node);
  EXPECT_EQ(read.context, written.context);
  EXPECT_EQ(read.metadata, written.metadata);
  ASSERT_EQ(read.changes.size(), written.changes.size());
  for (std::size_t i = 0; i < read.changes.size(); ++i) {
    EXPECT_EQ(read.changes[i].kind, written.changes[i].kind);
    EXPECT_EQ(read.changes[i].key, written.changes[i].key);
    EXPECT_EQ(read.changes[i].value, written.changes[i].value);
    EXPECT_EQ(read.changes[i].base, written.changes[i].base);
  }
}

void expect_batch_round_trip(const std::vector<entry>& entries) {
  const auto bytes = encode_sample_batch(entries);
  entry_batch_reader from{bytes};
  entry read;
  for (const auto& each : entries) {
    const auto found = from.next(read);
    ASSERT_TRUE(found && *found);
    expect_same(read, each);
  }
  const auto last = from.next(read);
  EXPECT_TRUE(last && !*last);
}

TEST(EntryBatch, RoundTripsEntries) {
  expect_batch_round_trip(some_entries());
}

TEST(EntryBatch, DeltaEncodesMetadataOfAnyLength) {
  std::mt19937_64 random{1};
  std::vector<entry> entries;
  std::string text(600, '\0');
  for (std::uint64_t number = 1; number < 5000; ++number) {
    text[random() % text.size()] = static_cast<char>(random());
    entries.push_back(entry_of({{1}, number}, {}, {}));
    entries.back().metadata = text.substr(0, random() % text.size());
  }
  expect_batch_round_trip(entries);
  std::size_t metadata_bytes = 0;
  for (const auto& each : entries) metadata_bytes += each.metadata.size();
  EXPECT_LT(encode_sample_batch(entries).size(), metadata_bytes / 2);
}

TEST(EntryBatch, EncodesAConsecutiveEntryInFewBytes) {
  std::vector<entry> entries = some_entries();
  const auto before = encode_sample_batch(entries).size();
  auto next = entries.back();
  next.id.number = 7;
  next.context.advance_to({{1}, 6});
  next.timestamp.value += 1;
  next.metadata = {};
  next.changes = {{change_kind::put, "key", "value", {{1}, 6}}};
  entries.push_back(next);
  EXPECT_LE(encode_sample_batch(entries).size() - before, 12u + 8);
}

/// Decodes entries until the end or the first error. Returns the total size of the keys and values.
std::size_t read_all(std::string_view bytes) {
  entry_batch_reader from{bytes};
  entry read;
  std::size_t sum = 0;
  for (auto more = from.next(read); more && *more; more = from.next(read)) {
    EXPECT_EQ(read.context[read.id.origin], read.id.number - 1);
    for (const auto& each : read.changes) sum += each.key.size() + each.value.size();
  }
  return sum;
}

void read_damaged(const std::string& bytes) {
  for (std::size_t size = 0; size < bytes.size(); ++size) {
    // The copy has the exact size, so that a sanitizer detects reads past the end.
    const std::vector<char> part{bytes.begin(), bytes.begin() + static_cast<std::ptrdiff_t>(size)};
    read_all({part.data(), part.size()});
  }
  std::mt19937_64 random{1};
  for (int run = 0; run < 200000; ++run) {
    auto damaged = bytes;
    for (auto times = random() % 4 + 1; times-- > 0;)
      damaged[random() % damaged.size()] = static_cast<char>(random());
    read_all(damaged);
  }
}

TEST(EntryBatch, HandlesTruncatedAndCorruptInputSafely) {
  read_damaged(encode_sample_batch(some_entries()));
}

TEST(EntryBatch, RejectsNewerFormats) {
  entry read;
  const auto found = entry_batch_reader{"\x02"}.next(read);
  ASSERT_FALSE(found);
  EXPECT_EQ(found.error().code, errc::newer_format);
  EXPECT_EQ(entry_batch_reader{""}.next(read).error().code, errc::corrupted);
}

}  // namespace
}  // namespace understudy::crdt
