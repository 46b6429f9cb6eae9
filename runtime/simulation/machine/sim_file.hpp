#pragma once
/// A file on a simulated disk, with the durable contents, the current contents and the unsynced
/// changes.

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

namespace understudy::sim {

class random_stream;

/// A sparse byte array. Unwritten ranges read as zeros and use no memory, so preallocated log
/// segments are cheap.
class sparse_bytes {
 public:
  std::uint64_t size() const { return size_; }
  void resize(std::uint64_t size);
  /// Reads up to `buffer.size()` bytes at `offset`. Returns the number of bytes read, which is
  /// smaller at the end of the array.
  std::size_t read(std::uint64_t offset, std::span<std::byte> buffer) const;
  /// Writes `bytes` at `offset`, and grows the array if necessary.
  void write(std::uint64_t offset, std::span<const std::byte> bytes);
  /// Writes `count` zeros at `offset`, and grows the array if necessary.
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
  /// An unsynced change to a file. If `is_resize` is false, the change writes data at `offset`:
  /// either the contents of `bytes`, or a run of zero bytes whose length is `zeros`. If `is_resize`
  /// is true, the change sets the file size to `offset`.
  struct change {
    std::uint64_t offset;
    std::vector<std::byte> bytes = {};
    std::uint64_t zeros = 0;
    bool is_resize = false;
  };

  sparse_bytes durable;
  sparse_bytes current;
  std::vector<change> pending;
  /// True if a directory entry refers to the file. Only linked files count as used space.
  bool linked = false;
  std::uint64_t file_id = 0;  ///< A unique ID. A copy of the file has a different ID.

  void write(std::uint64_t offset, std::span<const std::byte> bytes);
  void truncate(std::uint64_t size);
  void sync();
  /// Simulates a failed sync. Each pending change is randomly lost, made durable or torn, and all
  /// changes stay readable. Returns the number of torn writes.
  std::uint64_t resolve_pending(random_stream& random);
  /// Simulates a power loss. Each unsynced change to this file is randomly lost, made durable or
  /// torn, and afterwards only the durable contents are readable. Returns the number of torn
  /// writes.
  std::uint64_t lose_unsynced(random_stream& random);

 private:
  void make_durable(const change& c);
  void write_torn(const change& c, random_stream& random);
};

}  // namespace understudy::sim
