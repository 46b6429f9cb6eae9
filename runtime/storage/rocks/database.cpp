// Corruption is confirmed in two steps. The first error is appended to the file `suspected`. If the
// same error recurs after the database was reopened, it goes to the file `damaged`, and open()
// fails from then on.
#include "runtime/storage/rocks/database.hpp"

#include "runtime/ports/whole_file.hpp"
#include "runtime/storage/state/state.hpp"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <vector>

namespace understudy::rocks {

namespace {

/// Returns the path of the file that holds a confirmed corruption error.
std::string corruption_marker_path(const std::string& path) {
  return path + "/damaged";
}

/// Returns the path of the file that lists the unconfirmed corruption errors, one per line.
std::string suspected_corruption_path(const std::string& path) {
  return path + "/suspected";
}

std::string first_line(const std::string& file) {
  std::ifstream location{file};
  std::string line;
  std::getline(location, line);
  return line;
}

bool has_line(const std::string& file, const std::string& wanted) {
  std::ifstream location{file};
  for (std::string line; std::getline(location, line);)
    if (line == wanted) return true;
  return false;
}

}  // namespace

void encode_key(std::string& out, std::uint32_t slot, std::string_view key) {
  // Big endian, so that RocksDB's byte order is the order of the slots.
  out.resize(slot_bytes);
  out[0] = static_cast<char>(slot >> 8);
  out[1] = static_cast<char>(slot);
  out.append(key);
}

std::string slot_start_key(std::uint32_t slot) {
  std::string key;
  encode_key(key, slot, {});
  return key;
}

failure to_failure(const rocksdb::Status& rocks_status, const std::string& path) {
  auto text = path + ": " + rocks_status.ToString();
  std::ranges::replace(text, '\n', ' ');

  // RocksDB reports some newer formats only in the text of another error.
  if (rocks_status.IsNotSupported() || text.find("newer version of RocksDB") != std::string::npos)
    return {errc::newer_format, text + newer_format_advice};
  if (rocks_status.IsNoSpace()) return {errc::disk_full, std::move(text)};
  // A file that the database refers to but cannot find is damage too.
  if (rocks_status.IsCorruption() || rocks_status.IsPathNotFound())
    return {errc::corrupted, std::move(text)};
  return {errc::io_failed, std::move(text)};
}

void flush_listener::OnFlushBegin(rocksdb::DB* db, const rocksdb::FlushJobInfo&) {
  // RocksDB knows how much it has written to the MANIFEST. Compare that with the file.
  std::vector<std::string> names;
  std::uint64_t written = 0;
  if (!db->GetLiveFiles(names, &written, /*flush_memtable=*/false).ok()) return;

  for (const auto& name : names) {
    if (!name.starts_with("/MANIFEST-")) continue;
    std::error_code error;
    const auto size = std::filesystem::file_size(db->GetName() + name, error);
    const bool is_deleted = error == std::errc::no_such_file_or_directory;
    const bool is_cut = !error && size < written;
    if (!is_deleted && !is_cut) continue;
    auto damage = rocksdb::Status::Corruption(name.substr(1), "the file was deleted or cut");
    OnBackgroundError(rocksdb::BackgroundErrorReason::kManifestWrite, &damage);
  }
}

void flush_listener::OnFlushCompleted(rocksdb::DB*, const rocksdb::FlushJobInfo& job) {
  std::lock_guard lock{mutex_};
  flushed_sequence_ = std::max(flushed_sequence_.load(), job.largest_seqno);
  state_changed_.notify_all();
}

void flush_listener::OnBackgroundError(rocksdb::BackgroundErrorReason, rocksdb::Status* error) {
  std::lock_guard lock{mutex_};

  // Keep the first error, because later ones tend to be its consequences.
  if (!error_) error_ = *error;
  state_changed_.notify_all();
}

rocksdb::Status flush_listener::wait_for_flush(std::uint64_t sequence) const {
  std::unique_lock lock{mutex_};
  state_changed_.wait(lock, [&] { return error_ || flushed_sequence_ >= sequence; });
  return error_.value_or(rocksdb::Status::OK());
}

void flush_listener::clear_error() {
  std::lock_guard lock{mutex_};
  error_.reset();
}

std::optional<rocksdb::Status> flush_listener::background_error() const {
  std::lock_guard lock{mutex_};
  return error_;
}

result<std::shared_ptr<database>> database::open(rocksdb::Options options, const std::string& path,
                                                 access mode) {
  const bool create = mode == access::create;
  std::error_code error;
  if (!create && !std::filesystem::exists(path + "/CURRENT", error))
    return failure{errc::not_found, path + ": there is no database"};

  // RocksDB notices a damaged block only on reading it, so an earlier run has left a marker.
  if (auto damage = first_line(corruption_marker_path(path)); !damage.empty())
    return failure{errc::corrupted, std::move(damage)};

  auto listener = std::make_shared<flush_listener>();
  options.create_if_missing = create;
  options.error_if_exists = create;
  options.listeners = {listener};
#if ROCKSDB_MAJOR >= 10
  std::unique_ptr<rocksdb::DB> opened;
#else
  rocksdb::DB* opened = nullptr;
#endif
  const auto outcome = mode == access::read ? rocksdb::DB::OpenForReadOnly(options, path, &opened)
                                            : rocksdb::DB::Open(options, path, &opened);
  if (!outcome.ok()) return to_failure(outcome, path);
  std::shared_ptr<database> instance{new database{path, std::move(listener)}};
  instance->db_ = std::unique_ptr<rocksdb::DB>{std::move(opened)};
  return instance;
}

void database::close() {
  std::lock_guard lock{cursor_mutex_};
  if (!db_) return;

  // RocksDB requires that iterators and snapshots are released before their database.
  for (auto& scan : scans_) release_scan(scan);
  db_.reset();
}

void database::release_scan(scan_state& scan) {
  scan.iterator.reset();
  if (scan.snapshot != nullptr) db_->ReleaseSnapshot(std::exchange(scan.snapshot, nullptr));
}

void database::report_corruption(const failure& error) const {
  std::lock_guard lock{corruption_mutex_};

  // A repetition within one run confirms nothing, because it may come from the same cached bytes.
  const bool is_first_report = reported_corruptions_.insert(error.text).second;
  if (!is_first_report) return;

  const bool is_confirmed = has_line(suspected_corruption_path(path_), error.text);
  const auto path = is_confirmed ? corruption_marker_path(path_) : suspected_corruption_path(path_);
  std::ofstream{path, std::ios::app} << error.text << std::endl;
}

/// Reads one RocksDB snapshot. The database owns the iterator, so that close() can release it.
class database::snapshot_cursor final : public record_cursor {
 public:
  snapshot_cursor(std::shared_ptr<database> parent, scan_handle scan)
      : database_(std::move(parent)), scan_(scan) {}
  ~snapshot_cursor() override {
    std::lock_guard lock{database_->cursor_mutex_};
    if (database_->db_) database_->release_scan(*scan_);
    database_->scans_.erase(scan_);
  }

  result<bool> read(std::size_t bytes_max,
                    const std::function<void(std::string_view, std::string_view)>& visit) override {
    std::lock_guard lock{database_->cursor_mutex_};
    if (!database_->db_)
      return failure{errc::wrong_owner, database_->path_ + ": the database was closed"};

    auto& it = *scan_->iterator;
    std::size_t bytes = 0;
    for (; it.Valid() && bytes < bytes_max; it.Next()) {
      const auto key = it.key().ToStringView().substr(slot_bytes);
      visit(key, it.value().ToStringView());
      bytes += key.size() + it.value().size();
    }

    // An iterator becomes invalid both at the end and on an error.
    if (it.Valid()) return true;
    if (it.status().ok()) return false;
    auto error = to_failure(it.status(), database_->path_);
    if (error.code == errc::corrupted) database_->report_corruption(error);
    return error;
  }

 private:
  std::shared_ptr<database> database_;
  scan_handle scan_;
};

std::unique_ptr<record_cursor> database::open_cursor() {
  std::lock_guard lock{cursor_mutex_};
  auto scan = scans_.emplace(scans_.end());
  scan->snapshot = db_->GetSnapshot();

  // The cursor reads everything once, which would push the hot blocks out of the cache.
  rocksdb::ReadOptions options;
  options.snapshot = scan->snapshot;
  options.fill_cache = false;

  // Stop before the ordered index and the metadata. RocksDB keeps the pointer to the bound.
  static const auto& end = *new std::string(slot_start_key(state::slot_count));
  static const auto& bound = *new rocksdb::Slice{end};
  options.iterate_upper_bound = &bound;
  scan->iterator.reset(db_->NewIterator(options));
  scan->iterator->SeekToFirst();
  return std::make_unique<snapshot_cursor>(shared_from_this(), scan);
}

}  // namespace understudy::rocks
