// Reading has two layers. block_reader steps through the blocks of a file, and verifies their
// checksums. snapshot_reader decodes each block for the visitor, and checks at the end that the
// footer agrees with the blocks. snapshot_format.hpp describes the format.
#include "runtime/storage/snapshot/snapshot_files.hpp"

#include "runtime/core/strings.hpp"
#include "runtime/storage/log/segment_files.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>

namespace understudy {

namespace {

/// In the order of the enum `snapshot_kind`.
constexpr std::array<std::string_view, 4> suffixes{".snapshot", ".installed", ".partial",
                                                   ".incoming"};
constexpr std::size_t snapshot_digits = 16;

failure corrupted_at(const std::string& path, std::uint64_t offset) {
  return {errc::corrupted,
          path + ": offset " + std::to_string(offset) + ": the snapshot is damaged or incomplete"};
}

/// Iterates over the blocks of a snapshot file, and stops at the first block that fails
/// verification.
class block_reader {
 public:
  block_reader(disk& storage, std::string path) : path_(std::move(path)), disk_(storage) {}

  result<snapshot_id> open() {
    auto opened = disk_.open(path_, open_mode::read);
    if (!opened) return opened.error();
    file_ = std::move(*opened);
    auto size = file_->size();
    if (!size) return size.error();
    size_ = *size;
    auto header = read(0, snapshot_header_bytes);
    if (!header) return header.error();
    auto id = decode_snapshot_header(*header, path_);
    if (!id) return id.error();
    id_ = *id;
    offset_ = snapshot_header_bytes;
    return id_;
  }

  struct block {
    snapshot_block_kind kind;
    std::string_view payload;  ///< Valid until the next call of next().
  };
  /// Reads the next block. Fails with `corrupted` if no complete, valid block starts at offset().
  result<block> next() {
    auto bytes = read(offset_, snapshot_block_header_bytes);
    if (!bytes) return bytes.error();

    // The length is not verified yet, so check it before it decides the size of a buffer.
    const auto header = decode_block_header(*bytes);
    if (!header || offset_ + snapshot_block_header_bytes + header->length > size_)
      return corrupted_at(path_, offset_);

    auto payload = read(offset_ + snapshot_block_header_bytes, header->length);
    if (!payload) return payload.error();
    if (!verify_block(id_, *header, *payload, offset_)) return corrupted_at(path_, offset_);
    offset_ += snapshot_block_header_bytes + header->length;
    return block{header->kind, *payload};
  }

  std::uint64_t offset() const { return offset_; }
  std::uint64_t size() const { return size_; }
  const std::string& path() const { return path_; }

 private:
  /// Returns up to `count` bytes at `offset`. The result is valid until the next call.
  result<std::string_view> read(std::uint64_t offset, std::size_t count) {
    if (buffer_.size() < count) buffer_.resize(count);
    auto destination = std::as_writable_bytes(std::span{buffer_}).first(count);
    auto bytes_read = read_fully(*file_, offset, destination);
    if (!bytes_read) return bytes_read.error();
    return std::string_view{buffer_}.substr(0, *bytes_read);
  }

  std::string path_;
  disk& disk_;
  std::unique_ptr<file> file_;
  std::uint64_t size_ = 0;
  std::uint64_t offset_ = 0;
  snapshot_id id_;
  std::string buffer_;
};

}  // namespace

std::string snapshot_name::text() const {
  return fmt::format("{:016x}-{:016x}{}", index.value, salt,
                     suffixes[static_cast<std::size_t>(kind)]);
}

std::optional<snapshot_name> snapshot_name::parse(std::string_view text) {
  // The index, a dash and the salt have a fixed length, and the suffix follows.
  constexpr auto stem = 2 * snapshot_digits + 1;
  if (text.size() <= stem) return std::nullopt;
  const auto suffix = std::find(suffixes.begin(), suffixes.end(), text.substr(stem));
  const auto index = parse_number<std::uint64_t, 16>(text.substr(0, snapshot_digits));
  const auto salt =
      parse_number<std::uint64_t, 16>(text.substr(snapshot_digits + 1, snapshot_digits));
  if (suffix == suffixes.end() || !index || !salt) return std::nullopt;
  snapshot_name name{{*index}, *salt, static_cast<snapshot_kind>(suffix - suffixes.begin())};

  // Rejects a wrong separator and uppercase digits.
  if (name.text() != text) return std::nullopt;
  return name;
}

std::string path_in(const std::string& directory, const snapshot_name& name) {
  return directory + "/" + name.text();
}

result<std::vector<snapshot_name>> list_snapshots(disk& storage, const std::string& directory) {
  auto files = storage.list(directory);
  if (!files) return files.error();
  std::vector<snapshot_name> names;
  for (const auto& file : *files)
    if (auto name = snapshot_name::parse(file)) names.push_back(*name);
  std::sort(names.begin(), names.end(), [](const snapshot_name& a, const snapshot_name& b) {
    return std::pair{a.index, a.salt} > std::pair{b.index, b.salt};
  });
  return names;
}

bool references_store(disk& storage, const std::string& path) {
  auto opened = storage.open(path, open_mode::read);
  std::string header(snapshot_header_bytes, '\0');
  if (!opened || !read_fully(**opened, 0, std::as_writable_bytes(std::span{header}))) return false;
  return decode_snapshot_header(header, path) &&
         snapshot_records_of(header) == snapshot_records::external;
}

struct snapshot_reader::impl {
  impl(disk& storage, std::string path, snapshot_visitor visitor)
      : reader(storage, std::move(path)), visit(std::move(visitor)) {}

  failure corruption_error(std::uint64_t offset) const {
    return corrupted_at(reader.path(), offset);
  }

  /// Passes one block to the visitor. Returns nullopt if more blocks follow, and otherwise the
  /// final result.
  std::optional<result<snapshot_info>> handle_block(const block_reader::block& block,
                                                    std::uint64_t offset) {
    bool valid = false;
    switch (block.kind) {
      case snapshot_block_kind::records: valid = handle_records(block.payload); break;
      case snapshot_block_kind::store: valid = handle_store(block.payload); break;
      case snapshot_block_kind::end: return handle_end(block.payload, offset);
      default: valid = visit.on_block(block.kind, block.payload);
    }
    if (!valid) return result<snapshot_info>{corruption_error(offset)};
    return std::nullopt;
  }

  bool handle_records(std::string_view payload) {
    changes.clear();
    const bool valid = decode_records(payload, [&](auto key, auto value) {
      changes.push_back({change_kind::put, key, value});
    });

    // A snapshot either holds its records or names a database, but never does both.
    if (!valid || store.number != 0) return false;
    records += changes.size();
    visit.on_records(changes);
    return true;
  }

  bool handle_store(std::string_view payload) {
    auto name = decode_store(payload);
    if (!name || records != 0) return false;
    store = std::move(*name);
    return true;
  }

  result<snapshot_info> handle_end(std::string_view payload, std::uint64_t offset) {
    // The footer must agree with the blocks before it, and must end the file.
    const auto footer = decode_footer(payload);
    if (!footer || footer->records != records || footer->consistent_index < id->index)
      return corruption_error(offset);
    const bool is_last_block = reader.offset() == reader.size();
    if (!is_last_block) return corruption_error(offset);
    return snapshot_info{.id = *id,
                         .consistent_index = footer->consistent_index,
                         .records = records,
                         .bytes = reader.size(),
                         .installed = false,
                         .store = std::move(store)};
  }

  block_reader reader;
  snapshot_visitor visit;
  std::optional<snapshot_id> id;  ///< Set once the snapshot's header has been read.
  std::uint64_t records = 0;
  store_name store;
  std::vector<state_change> changes;
};

snapshot_reader::snapshot_reader(disk& storage, std::string path, snapshot_visitor visit)
    : impl_(std::make_unique<impl>(storage, std::move(path), std::move(visit))) {}

snapshot_reader::~snapshot_reader() = default;

std::optional<result<snapshot_info>> snapshot_reader::read_block() {
  // The first call also reads the header.
  if (!impl_->id) {
    auto id = impl_->reader.open();
    if (!id) return id.error();
    impl_->id = *id;
  }
  const auto offset = impl_->reader.offset();
  auto block = impl_->reader.next();
  if (!block) return block.error();
  return impl_->handle_block(*block, offset);
}

result<snapshot_info> read_snapshot(disk& storage, const std::string& path,
                                    const snapshot_visitor& visit) {
  snapshot_reader reader{storage, path, visit};
  for (;;)
    if (auto outcome = reader.read_block()) return std::move(*outcome);
}

result<std::uint64_t> verified_prefix_bytes(disk& storage, const std::string& path,
                                            const snapshot_id& id) {
  // Damage only shortens the prefix, because the rest is sent again. A failing disk is an error.
  block_reader reader{storage, path};
  auto file_id = reader.open();
  if (!file_id && file_id.error().code == errc::io_failed) return file_id.error();
  if (!file_id || *file_id != id) return std::uint64_t{0};

  while (true) {
    auto block = reader.next();
    if (!block && block.error().code == errc::io_failed) return block.error();
    if (!block) return reader.offset();
  }
}

}  // namespace understudy
