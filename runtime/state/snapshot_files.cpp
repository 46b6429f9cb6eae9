#include "runtime/state/snapshot_files.hpp"

#include "runtime/log/segment_files.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>

namespace us {

namespace {

constexpr std::array<std::string_view, 4> suffixes{".snapshot", ".installed", ".partial",
                                                   ".incoming"};
constexpr std::size_t snapshot_digits = 16;

failure corrupted_at(const std::string& path, std::uint64_t offset) {
  return {errc::corrupted,
          path + ": offset " + std::to_string(offset) + ": the snapshot is damaged or not whole"};
}

/// Goes through a snapshot's blocks; stops at the first that does not verify.
class block_reader {
 public:
  block_reader(disk& where, std::string path) : path_(std::move(path)), disk_(where) {}

  result<snapshot_id> open() {
    auto opened = disk_.open(path_, open_mode::read);
    if (!opened) return opened.error();
    file_ = std::move(*opened);
    auto size = file_->size();
    if (!size) return size.error();
    size_ = *size;
    auto head = read(0, snapshot_head_bytes);
    if (!head) return head.error();
    auto id = decode_snapshot_head(*head, path_);
    if (!id) return id.error();
    id_ = *id;
    offset_ = snapshot_head_bytes;
    return id_;
  }

  struct block {
    snapshot_block kind;
    std::string_view payload;  ///< valid until the next call
  };
  /// corrupted: no whole block lies at offset().
  result<block> next() {
    auto bytes = read(offset_, snapshot_block_head_bytes);
    if (!bytes) return bytes.error();
    const auto head = decode_block_head(*bytes);
    if (!head || offset_ + snapshot_block_head_bytes + head->length > size_)
      return corrupted_at(path_, offset_);
    auto payload = read(offset_ + snapshot_block_head_bytes, head->length);
    if (!payload) return payload.error();
    if (!verify_block(id_, *head, *payload, offset_)) return corrupted_at(path_, offset_);
    offset_ += snapshot_block_head_bytes + head->length;
    return block{head->kind, *payload};
  }

  std::uint64_t offset() const { return offset_; }
  std::uint64_t size() const { return size_; }
  const std::string& path() const { return path_; }

 private:
  result<std::string_view> read(std::uint64_t offset, std::size_t count) {
    if (buffer_.size() < count) buffer_.resize(count);
    auto into = std::as_writable_bytes(std::span{buffer_}).first(count);
    auto got = read_fully(*file_, offset, into);
    if (!got) return got.error();
    return std::string_view{buffer_}.substr(0, *got);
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
  constexpr auto stem = 2 * snapshot_digits + 1;
  if (text.size() <= stem) return std::nullopt;
  const auto suffix = std::find(suffixes.begin(), suffixes.end(), text.substr(stem));
  const auto index = parse_hexadecimal(text.substr(0, snapshot_digits));
  const auto salt = parse_hexadecimal(text.substr(snapshot_digits + 1, snapshot_digits));
  if (suffix == suffixes.end() || !index || !salt) return std::nullopt;
  snapshot_name name{{*index}, *salt, static_cast<snapshot_kind>(suffix - suffixes.begin())};
  if (name.text() != text) return std::nullopt;
  return name;
}

std::string path_in(const std::string& directory, const snapshot_name& name) {
  return directory + "/" + name.text();
}

result<std::vector<snapshot_name>> list_snapshots(disk& where, const std::string& directory) {
  auto files = where.list(directory);
  if (!files) return files.error();
  std::vector<snapshot_name> names;
  for (const auto& file : *files)
    if (auto name = snapshot_name::parse(file)) names.push_back(*name);
  std::sort(names.begin(), names.end(), [](const snapshot_name& a, const snapshot_name& b) {
    return std::pair{a.index, a.salt} > std::pair{b.index, b.salt};
  });
  return names;
}

bool names_store(disk& where, const std::string& path) {
  auto opened = where.open(path, open_mode::read);
  std::string head(snapshot_head_bytes, '\0');
  if (!opened || !read_fully(**opened, 0, std::as_writable_bytes(std::span{head}))) return false;
  return decode_snapshot_head(head, path) &&
         snapshot_records_of(head) == snapshot_records::external;
}

struct snapshot_reading::progress {
  progress(disk& where, std::string path, snapshot_visitor to)
      : reader(where, std::move(path)), visit(std::move(to)) {}

  failure damaged(std::uint64_t at) const { return corrupted_at(reader.path(), at); }

  /// nullopt: there are more.
  std::optional<result<snapshot_info>> take(const block_reader::block& block, std::uint64_t at) {
    bool good = false;
    switch (block.kind) {
      case snapshot_block::sessions: good = visit.sessions(block.payload); break;
      case snapshot_block::epochs: good = visit.epochs(block.payload); break;
      case snapshot_block::members: good = visit.on_members(block.payload); break;
      case snapshot_block::records: good = take_records(block.payload); break;
      case snapshot_block::store: good = take_store(block.payload); break;
      case snapshot_block::end: return end(block.payload, at);
    }
    return good ? std::nullopt : std::optional<result<snapshot_info>>{damaged(at)};
  }

  bool take_records(std::string_view payload) {
    changes.clear();
    const bool whole = decode_records(payload, [&](auto key, auto value) {
      changes.push_back({change_kind::put, key, value});
    });
    if (!whole || store.number != 0) return false;
    records += changes.size();
    visit.records(changes);
    return true;
  }

  bool take_store(std::string_view payload) {
    auto name = decode_store(payload);
    if (!name || records != 0) return false;
    store = std::move(*name);
    return true;
  }

  result<snapshot_info> end(std::string_view payload, std::uint64_t at) {
    const auto last = decode_end(payload);
    if (!last || last->records != records || last->complete < id->index ||
        reader.offset() != reader.size())
      return damaged(at);
    return snapshot_info{*id, last->complete, records, reader.size(), false, std::move(store)};
  }

  block_reader reader;
  snapshot_visitor visit;
  std::optional<snapshot_id> id;  ///< once it is open
  std::uint64_t records = 0;
  store_name store;
  std::vector<state_change> changes;
};

snapshot_reading::snapshot_reading(disk& where, std::string path, snapshot_visitor visit)
    : now_(std::make_unique<progress>(where, std::move(path), std::move(visit))) {}

snapshot_reading::~snapshot_reading() = default;

std::optional<result<snapshot_info>> snapshot_reading::step() {
  if (!now_->id) {
    auto id = now_->reader.open();
    if (!id) return id.error();
    now_->id = *id;
  }
  const auto at = now_->reader.offset();
  auto block = now_->reader.next();
  if (!block) return block.error();
  return now_->take(*block, at);
}

result<snapshot_info> read_snapshot(disk& where, const std::string& path,
                                    const snapshot_visitor& visit) {
  snapshot_reading all{where, path, visit};
  for (;;)
    if (auto read = all.step()) return std::move(*read);
}

result<std::uint64_t> verified_prefix(disk& where, const std::string& path, const snapshot_id& id) {
  block_reader reader{where, path};
  auto found = reader.open();
  if (!found && found.error().code == errc::io_failed) return found.error();
  if (!found || *found != id) return std::uint64_t{0};
  while (true) {
    auto block = reader.next();
    if (!block && block.error().code == errc::io_failed) return block.error();
    if (!block) return reader.offset();
  }
}

}  // namespace us
