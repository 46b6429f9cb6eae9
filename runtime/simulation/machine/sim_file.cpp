#include "runtime/simulation/machine/sim_file.hpp"

#include "runtime/simulation/random_stream.hpp"

#include <algorithm>
#include <cstring>
#include <utility>

namespace understudy::sim {

namespace {

/// The unit that a disk writes atomically.
constexpr std::uint64_t sector_bytes = 512;

// Returns true if all bytes are zero. Comparing the buffer with itself at an offset of one byte
// lets memcmp do the work. A byte loop took a third of the simulation time, because logs
// preallocate megabytes of zeros.
bool all_zero(std::span<const std::byte> bytes) {
  return bytes.empty() || (bytes[0] == std::byte{0} &&
                           std::memcmp(bytes.data(), bytes.data() + 1, bytes.size() - 1) == 0);
}

}  // namespace

void sparse_bytes::resize(std::uint64_t size) {
  const auto pages = static_cast<std::size_t>((size + page_bytes - 1) / page_bytes);
  pages_.resize(pages);
  // Zero the truncated rest of the last page, which must read as zeros if the file grows again.
  if (size < size_ && size % page_bytes != 0 && pages_.back())
    std::memset(pages_.back()->data() + size % page_bytes, 0, page_bytes - size % page_bytes);
  size_ = size;
}

std::size_t sparse_bytes::read(std::uint64_t offset, std::span<std::byte> buffer) const {
  if (offset >= size_) return 0;
  const auto count =
      static_cast<std::size_t>(std::min<std::uint64_t>(buffer.size(), size_ - offset));

  // Copy page by page. A missing page reads as zeros.
  for (std::size_t done = 0; done < count;) {
    const auto position = offset + done;
    const auto in_page = static_cast<std::size_t>(position % page_bytes);
    const auto chunk_size = std::min(count - done, page_bytes - in_page);
    const auto& from = pages_[static_cast<std::size_t>(position / page_bytes)];
    if (from)
      std::memcpy(buffer.data() + done, from->data() + in_page, chunk_size);
    else
      std::memset(buffer.data() + done, 0, chunk_size);
    done += chunk_size;
  }
  return count;
}

void sparse_bytes::write(std::uint64_t offset, std::span<const std::byte> bytes) {
  if (offset + bytes.size() > size_) resize(offset + bytes.size());

  // Copy page by page. A missing page is allocated only for bytes other than zeros.
  for (std::size_t done = 0; done < bytes.size();) {
    const auto position = offset + done;
    const auto in_page = static_cast<std::size_t>(position % page_bytes);
    const auto chunk_size = std::min(bytes.size() - done, page_bytes - in_page);
    auto& to = pages_[static_cast<std::size_t>(position / page_bytes)];
    const auto chunk = bytes.subspan(done, chunk_size);
    if (!to && !all_zero(chunk)) to = std::make_unique<page>();
    if (to) std::memcpy(to->data() + in_page, chunk.data(), chunk_size);
    done += chunk_size;
  }
}

void sparse_bytes::zero(std::uint64_t offset, std::uint64_t count) {
  if (offset + count > size_) resize(offset + count);

  // A missing page is zero already.
  while (count > 0) {
    const auto in_page = static_cast<std::size_t>(offset % page_bytes);
    const auto chunk_size = std::min<std::uint64_t>(count, page_bytes - in_page);
    if (auto& target_page = pages_[static_cast<std::size_t>(offset / page_bytes)])
      std::memset(target_page->data() + in_page, 0, static_cast<std::size_t>(chunk_size));
    offset += chunk_size;
    count -= chunk_size;
  }
}

sparse_bytes sparse_bytes::copy() const {
  sparse_bytes other;
  other.size_ = size_;
  for (const auto& each : pages_)
    other.pages_.push_back(each ? std::make_unique<page>(*each) : nullptr);
  return other;
}

void sparse_bytes::flip_bit(std::uint64_t offset, unsigned bit) {
  auto& target_page = pages_[static_cast<std::size_t>(offset / page_bytes)];
  if (!target_page) target_page = std::make_unique<page>();
  (*target_page)[offset % page_bytes] ^= std::byte{1} << bit;
}

void stored_file::write(std::uint64_t offset, std::span<const std::byte> bytes) {
  // Keep a run of zeros as a length, because logs preallocate megabytes of them.
  if (all_zero(bytes)) {
    current.zero(offset, bytes.size());
    pending.push_back({.offset = offset, .zeros = bytes.size()});
    return;
  }
  current.write(offset, bytes);
  pending.push_back({.offset = offset, .bytes = {bytes.begin(), bytes.end()}});
}

void stored_file::truncate(std::uint64_t size) {
  current.resize(size);
  pending.push_back({.offset = size, .is_resize = true});
}

void stored_file::sync() {
  for (const auto& each : pending) make_durable(each);
  pending.clear();
}

void stored_file::make_durable(const change& c) {
  if (c.is_resize)
    durable.resize(c.offset);
  else if (c.zeros > 0)
    durable.zero(c.offset, c.zeros);
  else
    durable.write(c.offset, c.bytes);
}

std::uint64_t stored_file::resolve_pending(random_stream& random) {
  std::uint64_t torn_count = 0;
  for (const auto& each : pending) {
    // A change of the size is atomic, so it is lost instead of torn.
    enum class fate { lost, kept, torn };
    const auto drawn = static_cast<fate>(random.between(0, 2));
    if (drawn == fate::kept) {
      make_durable(each);
    } else if (drawn == fate::torn && !each.is_resize) {
      ++torn_count;
      write_torn(each, random);
    }
  }
  pending.clear();
  return torn_count;
}

std::uint64_t stored_file::lose_unsynced(random_stream& random) {
  const auto torn = resolve_pending(random);
  current = durable.copy();
  return torn;
}

// Makes a random subset of the sectors of `c` durable. A disk may write sectors in any order.
void stored_file::write_torn(const change& c, random_stream& random) {
  const std::span<const std::byte> bytes{c.bytes};
  const auto size = c.zeros > 0 ? c.zeros : bytes.size();
  for (std::uint64_t done = 0; done < size;) {
    // Sector boundaries are aligned to the file offset, not to the start of the write.
    const auto in_sector = (c.offset + done) % sector_bytes;
    const auto chunk_size = std::min(size - done, sector_bytes - in_sector);
    if (random.bernoulli(0.5)) {
      if (c.zeros > 0)
        durable.zero(c.offset + done, chunk_size);
      else
        durable.write(c.offset + done, bytes.subspan(done, chunk_size));
    }
    done += chunk_size;
  }
}

}  // namespace understudy::sim
