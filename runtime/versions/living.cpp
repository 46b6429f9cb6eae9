#include "runtime/versions/living.hpp"

#include "runtime/ensure.hpp"
#include "runtime/mutants.hpp"
#include "runtime/state/memory_state.hpp"

#include <algorithm>
#include <cstring>
#include <tuple>

namespace us::versions {
namespace {

constexpr std::size_t writers_max = 0xfff0;
constexpr std::size_t word = sizeof(std::uint64_t);

std::uint64_t word_at(std::string_view bytes, std::size_t at) {
  std::uint64_t read;
  std::memcpy(&read, bytes.data() + at * word, word);
  return read;
}

void put_words(std::initializer_list<std::uint64_t> words, std::string& to) {
  to.append(reinterpret_cast<const char*>(words.begin()), words.size() * word);
}

std::size_t filled_up(std::size_t size) {
  return (size + word - 1) / word * word;
}

/// The version of several that begins at the front of `left`, which goes on behind it.
living take_one(std::string_view& left) {
  const auto size = word_at(left, 2);
  const living read{{word_at(left, 0)}, word_at(left, 1), left.substr(3 * word, size)};
  left.remove_prefix(3 * word + filled_up(size));
  return read;
}

}  // namespace

living_records::living_records() : state_(make_memory_state()) {}

std::optional<std::uint64_t> living_records::tag(const dot& entry, std::string_view node) {
  if (last_place_ >= writers_.size() || writers_[last_place_].origin != entry.origin) {
    const auto place = place_of(entry.origin, node);
    if (!place) return std::nullopt;
    last_place_ = *place;
  }
  if (writers_[last_place_].node != node) return std::nullopt;
  writers_[last_place_].named = true;
  return std::uint64_t{last_place_} << 48 | entry.number;
}

/// Gives a new origin a place. nullopt: the table is full.
std::optional<std::size_t> living_records::place_of(origin_id origin, std::string_view node) {
  if (const auto known = places_.find(origin.value); known != places_.end()) return known->second;
  auto place = writers_.size();
  if (!free_.empty()) {
    place = free_.back();
    free_.pop_back();
  } else if (place == writers_max) {
    return std::nullopt;
  } else {
    writers_.emplace_back();
  }
  writers_[place] = {origin, std::string{node}};
  places_[origin.value] = static_cast<std::uint16_t>(place);
  ++new_writers_;
  return place;
}

/// Two copies may be under way: whichever piece follows the last one that was walked counts.
void living_records::begin_chunk(std::uint32_t from) {
  if (from != 0) return;
  walked_to_ = 0;
  for (auto& each : writers_) each.named = false;
}

void living_records::end_chunk(std::uint32_t from, std::uint32_t next) {
  if (from != walked_to_) return;
  walked_to_ = next;
  if (next != 0) return;
  for (std::size_t place = 0; place < writers_.size(); ++place) {
    auto& each = writers_[place];
    if (each.named || each.origin.none()) continue;
    places_.erase(each.origin.value);
    each = {};
    free_.push_back(static_cast<std::uint16_t>(place));
  }
  new_writers_ = 0;
}

/// The newest first.
void living_records::sort(std::vector<living>& versions) const {
  std::ranges::sort(versions, [this](const living& a, const living& b) {
    if (a.stamp != b.stamp || mutant(bug::tie_by_arrival)) return a.stamp > b.stamp;
    const auto& of_a = writer_of(a.tag);
    const auto& of_b = writer_of(b.tag);
    return std::tie(of_a.node, of_a.origin) > std::tie(of_b.node, of_b.origin);
  });
}

living_records::held living_records::held_in(std::string_view bytes) {
  const living first{{word_at(bytes, 0)}, word_at(bytes, 1), bytes.substr(2 * word)};
  if (first.tag == cells_tag) return {first, record_form::cells};
  if (first.tag != several) return {first, record_form::one};
  auto left = first.value;
  return {take_one(left), record_form::several};
}

void living_records::read_in(std::string_view bytes, std::vector<living>& into) {
  into.clear();
  const auto found = held_in(bytes);
  ensure(found.form != record_form::cells, bytes.size());
  if (found.form == record_form::one) return into.push_back(found.newest);
  for (auto left = bytes.substr(2 * word); !left.empty();) into.push_back(take_one(left));
}

void living_records::expect(std::span<const std::uint64_t> hashes) const {
  expect_lookups(*state_, hashes);
}

std::optional<living_records::held> living_records::find(std::string_view key) const {
  const auto bytes = state_->get(key);
  if (!bytes) return std::nullopt;
  return held_in(*bytes);
}

void living_records::read(std::string_view key, std::vector<living>& into) const {
  into.clear();
  if (const auto bytes = state_->get(key)) read_in(*bytes, into);
}

cells living_records::read_cells(std::string_view key) const {
  const auto bytes = state_->get(key);
  cells all;
  if (!bytes) return all;
  if (word_at(*bytes, 1) != cells_tag) {
    read_in(*bytes, all.at({}).versions);
    return all;
  }
  auto read = cells::decode(bytes->substr(2 * word));
  ensure(read.has_value(), bytes->size());
  return std::move(*read);
}

void living_records::write(std::string_view key, const living& only) {
  bytes_.clear();
  put_words({only.stamp.value, only.tag}, bytes_);
  bytes_.append(only.value);
  make({us::change_kind::put, key, bytes_});
}

void living_records::write(std::string_view key, std::vector<living>& versions) {
  if (versions.empty()) return make({us::change_kind::erased, key, {}});
  if (versions.size() == 1) return write(key, versions.front());
  sort(versions);
  bytes_.clear();
  put_words({versions.size(), several}, bytes_);
  for (const auto& each : versions) {
    put_words({each.stamp.value, each.tag, each.value.size()}, bytes_);
    bytes_.append(each.value);
    bytes_.resize(filled_up(bytes_.size()));
  }
  make({us::change_kind::put, key, bytes_});
}

void living_records::write(std::string_view key, cells& all) {
  all.drop_empty();
  if (all.all().empty()) return make({us::change_kind::erased, key, {}});
  const auto& first = all.all().front();
  if (all.all().size() == 1 && first.id.empty() && first.shares.empty())
    return write(key, all.at({}).versions);
  for (auto& each : all.all()) sort(each.versions);
  bytes_.clear();
  put_words({0, cells_tag}, bytes_);
  all.encode(bytes_);
  make({us::change_kind::put, key, bytes_});
}

}  // namespace us::versions
