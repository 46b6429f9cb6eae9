#include "runtime/state/slot_table.hpp"

#include "messages/memory.hpp"
#include "runtime/state/state.hpp"

#include <xxhash.h>

#include <cstring>
#include <new>
#include <utility>

namespace us {
namespace {

constexpr std::size_t block_head_bytes = 8;
constexpr std::size_t kept_from_bytes = 4u << 20;  // from here on in memory that is kept

struct lengths {
  std::uint32_t key;
  std::uint32_t value;
};

lengths lengths_of(const std::byte* block) {
  lengths both;
  std::memcpy(&both, block, sizeof both);
  return both;
}

void write_block(std::byte* block, std::string_view key, std::string_view value) {
  lengths both{static_cast<std::uint32_t>(key.size()), static_cast<std::uint32_t>(value.size())};
  std::memcpy(block, &both, sizeof both);
  value.copy(reinterpret_cast<char*>(block + block_head_bytes), value.size());
  key.copy(reinterpret_cast<char*>(block + block_head_bytes + value.size()), key.size());
}

std::byte* new_block(std::string_view key, std::string_view value) {
  const auto bytes = block_head_bytes + key.size() + value.size();
  auto* block =
      static_cast<std::byte*>(bytes < kept_from_bytes ? ::operator new(bytes) : take_memory(bytes));
  write_block(block, key, value);
  return block;
}

void free_block(std::byte* block) {
  const auto [key, value] = lengths_of(block);
  if (block_head_bytes + key + value < kept_from_bytes)
    ::operator delete(block);
  else
    give_memory(block);
}

}  // namespace

std::uint64_t key_hash(std::string_view key) {
  return XXH3_64bits(key.data(), key.size());
}

slot_table::slot_table(slot_table&& other) noexcept
    : cells_(std::move(other.cells_)),
      capacity_(std::exchange(other.capacity_, 0)),
      count_(std::exchange(other.count_, 0)) {}

slot_table& slot_table::operator=(slot_table&& other) noexcept {
  if (this == &other) return *this;
  release();
  cells_ = std::move(other.cells_);
  capacity_ = std::exchange(other.capacity_, 0);
  count_ = std::exchange(other.count_, 0);
  return *this;
}

slot_table::~slot_table() {
  release();
}

void slot_table::release() {
  for (std::uint32_t i = 0; i < capacity_; ++i)
    if (blocks()[i]) free_block(blocks()[i]);
  capacity_ = count_ = 0;
}

slot_table::entry slot_table::read(const std::byte* block) {
  auto length = lengths_of(block);
  const auto* text = reinterpret_cast<const char*>(block + block_head_bytes);
  return {{text + length.value, length.key}, {text, length.value}};
}

std::uint32_t slot_table::locate(std::string_view key, std::uint64_t hash) const {
  if (capacity_ == 0) return nowhere;
  for (auto at = home(hash); blocks()[at]; at = (at + 1) & (capacity_ - 1))
    if (tags()[at] == tag(hash) && read(blocks()[at]).key == key) return at;
  return nowhere;
}

void slot_table::fetch_cells(std::uint64_t hash) const {
  if (capacity_ == 0) return;
  fetch(&tags()[home(hash)]);
  fetch(&blocks()[home(hash)]);
}

/// By its tag alone, so that no block is read.
const std::byte* slot_table::likely(std::uint64_t hash) const {
  if (capacity_ == 0) return nullptr;
  auto at = home(hash);
  while (blocks()[at] && tags()[at] != tag(hash)) at = (at + 1) & (capacity_ - 1);
  return blocks()[at];
}

void slot_table::fetch_head(std::uint64_t hash) const {
  if (const auto* block = likely(hash)) fetch(block);
}

void slot_table::prefetch_body(std::uint64_t hash) const {
  constexpr std::size_t line = 64;
  constexpr std::size_t lines_max = 8;
  const auto* block = likely(hash);
  if (block == nullptr) return;
  const auto [key, value] = lengths_of(block);
  const auto bytes = block_head_bytes + key + value;
  for (std::size_t i = 1; i < lines_max && i * line < bytes; ++i) fetch(block + i * line);
  fetch(block + bytes - 1);  // of a long one the key, at its end
}

void slot_table::fetch_blocks() const {
  for (std::uint32_t i = 0; i < capacity_; ++i) fetch(blocks()[i]);
}

const std::byte* slot_table::find(std::string_view key, std::uint64_t hash) const {
  auto at = locate(key, hash);
  return at == nowhere ? nullptr : blocks()[at];
}

bool slot_table::put(std::string_view key, std::uint64_t hash, std::string_view value) {
  auto at = locate(key, hash);
  if (at != nowhere) {
    if (lengths_of(blocks()[at]).value == value.size()) {
      value.copy(reinterpret_cast<char*>(blocks()[at] + block_head_bytes), value.size());
    } else {
      auto* block = new_block(key, value);  // `key` may lie in the block that goes
      free_block(std::exchange(blocks()[at], block));
    }
    return false;
  }
  if ((count_ + 1) * 8ull > capacity_ * 7ull) grow();
  place(new_block(key, value), hash);
  ++count_;
  return true;
}

bool slot_table::erase(std::string_view key, std::uint64_t hash) {
  auto hole = locate(key, hash);
  if (hole == nowhere) return false;
  free_block(std::exchange(blocks()[hole], nullptr));
  --count_;
  // Moves up what was pushed past the hole, so that no lookup stops early.
  const auto mask = capacity_ - 1;
  for (auto at = (hole + 1) & mask; blocks()[at]; at = (at + 1) & mask) {
    auto wanted = home(key_hash(read(blocks()[at]).key));
    if (((at - wanted) & mask) < ((at - hole) & mask)) continue;
    blocks()[hole] = std::exchange(blocks()[at], nullptr);
    tags()[hole] = tags()[at];
    hole = at;
  }
  return true;
}

void slot_table::place(std::byte* block, std::uint64_t hash) {
  auto at = home(hash);
  while (blocks()[at]) at = (at + 1) & (capacity_ - 1);
  blocks()[at] = block;
  tags()[at] = tag(hash);
}

void slot_table::grow() {
  const auto old_blocks = std::move(cells_);
  const auto old_capacity = capacity_;
  capacity_ = old_capacity == 0 ? 4u : old_capacity * 2;
  cells_ = std::make_unique<std::byte*[]>(capacity_ + (capacity_ + sizeof(std::byte*) - 1) /
                                                          sizeof(std::byte*));
  for (std::uint32_t i = 0; i < old_capacity; ++i)
    if (old_blocks[i]) place(old_blocks[i], key_hash(read(old_blocks[i]).key));
}

}  // namespace us
