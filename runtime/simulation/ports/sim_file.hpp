#pragma once
/// A stored file in simulation: its durable bytes, its current bytes, and the writes between them.

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

namespace understudy::sim {

class random_stream;

/// Bytes by offset; what was never written reads as zero and takes no memory, so that a
/// preallocated segment costs nothing.
class sparse_bytes {
 public:
  std::uint64_t size() const { return size_; }
  void resize(std::uint64_t size);
  /// Up to into.size() bytes; fewer at the end.
  std::size_t read(std::uint64_t offset, std::span<std::byte> buffer) const;
  /// Extends when needed.
  void write(std::uint64_t offset, std::span<const std::byte> bytes);
  /// As writing this many zeros; extends when needed.
  void zero(std::uint64_t offset, std::uint64_t count);
  sparse_bytes copy() const;
  void flip_bit(std::uint64_t offset, unsigned bit);

 private:
  static constexpr std::size_t page_bytes = 4096;
  using page = std::array<std::byte, page_bytes>;

  std::uint64_t size_ = 0;
  std::vector<std::unique_ptr<page>> pages_;
};

struct stored_file {
  /// A write of bytes or of so many zeros, or when `is_size` a change of the size to `offset`.
  struct change {
    std::uint64_t offset;
    std::vector<std::byte> bytes = {};
    std::uint64_t zeros = 0;
    bool is_resize = false;
  };

  sparse_bytes durable;
  sparse_bytes current;
  std::vector<change> pending;
  bool linked = false;        ///< has a name, so that it counts as used space
  std::uint64_t file_id = 0;  ///< no other file has this number, a copy neither

  void write(std::uint64_t offset, std::span<const std::byte> bytes);
  void truncate(std::uint64_t size);
  void sync();
  /// Each pending change is lost, kept or torn, and what is left of it durable: what becomes of
  /// them when a sync fails. They can still be read. Returns how many were torn.
  std::uint64_t resolve_pending(random_stream& random);
  /// The same at a power loss: only what is durable can be read any more.
  std::uint64_t lose_unsynced(random_stream& random);

 private:
  void make_durable(const change& c);
  void write_torn(const change& c, random_stream& random);
};

}  // namespace understudy::sim
