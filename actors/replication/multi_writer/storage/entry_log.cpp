// The change log's vote record, which has an epoch and a candidate, holds the state of the
// directory:
//
// | candidate | epoch                      | meaning                                          |
// |-----------|----------------------------|--------------------------------------------------|
// | set       | any                        | initialized                                      |
// | none      | 0                          | new                                              |
// | none      | below `directory_id_min`   | was initialized, and no longer is                |
// | none      | `directory_id_min` or more | uninitialized, and the epoch is the directory id |
//
// A move records the id of the directory into which a joining node has copied the records, so that
// it can tell this directory from a later, empty one.
#include "actors/replication/multi_writer/storage/entry_log.hpp"

#include "actors/replication/multi_writer/crdt/varint.hpp"

#include <algorithm>
#include <utility>

namespace understudy::multi_writer {

namespace {

/// The change log requires an epoch, although multi-writer patterns have no elections.
constexpr epoch only_epoch{1};
/// An epoch may only increase, so a new directory id adds a random number of at least this size.
constexpr std::uint64_t directory_id_min = std::uint64_t{1} << 44;
/// Set in the id of a directory that has been initialized since a move gave it an id.
constexpr std::uint64_t was_initialized_flag = std::uint64_t{1} << 62;

}  // namespace

entry_log::entry_log(std::unique_ptr<change_log> changes, log_directory directory,
                     const crdt::version_vector& applied, bool is_copied)
    : changes_(std::move(changes)),
      directory_(std::move(directory)),
      applied_(applied),
      durable_vector_(applied),
      durable_index_(changes_->last_index()),
      appended_bytes_(directory_.bytes_not_covered_by({}) + directory_.abandoned_bytes()),
      is_copied_(is_copied) {
  directory_.skip_to(applied);
}

void entry_log::attach(caf::actor owner, callbacks handlers) {
  callbacks_ = std::move(handlers);
  changes_->attach(std::move(owner),
                   {[this](log_index durable) { on_durable(durable); }, callbacks_.on_failure});
}

void entry_log::append(entry_bytes record, const entry_range& range) {
  if (!range.none()) appended_bytes_ += record->size();
  directory_.push(range, record->size());
  if (callbacks_.on_append) callbacks_.on_append(next_index(), record->size());
  changes_->append({next_index(), only_epoch, std::move(record)}, {});
}

void entry_log::append_install_marker(log_index first) {
  // The marker counts the snapshot's records, so that a replay finds the first of them.
  auto marker =
      std::make_shared<std::string>(1, static_cast<char>(log_record_type::snapshot_installed));
  crdt::put_fixed64(next_index().value - first.value, *marker);
  append(std::move(marker));

  // The snapshot's entries have no log records of their own. They become durable with the marker,
  // and count as compacted for peers.
  pending_installs_[last_index()] = applied_;
  directory_.skip_to(applied_);
  directory_.set_last_installed(last_index());
  ++install_count_;
}

void entry_log::on_durable(log_index durable) {
  // Translate the newly durable log records into entries.
  const auto last = std::min(durable, directory_.last());
  while (durable_index_ < last) {
    durable_index_ = durable_index_.next();
    durable_vector_.advance_to(directory_.at(durable_index_).last_dot());
    if (const auto installed = pending_installs_.extract(durable_index_))
      durable_vector_.merge(installed.mapped());
  }
  durable_vector_.rebase(applied_.base());
  callbacks_.on_durable();
}

void entry_log::read(log_index first, std::size_t bytes_max,
                     std::function<void(result<std::vector<log_entry>>)> callback) {
  changes_->read(
      first, bytes_max,
      [this, first, callback = std::move(callback)](result<std::vector<log_entry>> read) {
        // One bad read may be a passing fault of the disk. A second one at the same index is not.
        const bool is_damaged = !read && read.error().code == errc::corrupted;
        const bool was_suspect = suspect_index_ == first;
        if (is_damaged && was_suspect) {
          callbacks_.on_failure(read.error());
          return;
        }
        if (is_damaged)
          suspect_index_ = first;
        else if (was_suspect)
          suspect_index_ = {};
        callback(std::move(read));
      });
}

void entry_log::compact_before(log_index needed, const log_retention& retention) {
  changes_->compact(needed.previous(), retention);
  directory_.compact_before(changes_->first_index());
  directory_.rebase(applied_.base());
}

void entry_log::mark_initialized(node_id self, std::function<void()> callback) {
  initializing_ = true;
  // A vote with a candidate means "initialized". The epoch keeps the directory's id.
  changes_->store_vote({std::max(only_epoch, changes_->vote().epoch), self},
                       [this, callback = std::move(callback)] {
                         initializing_ = false;
                         callback();
                       });
}

void entry_log::mark_uninitialized() {
  // The new id no longer matches the one that a move may have recorded for this directory.
  auto id = changes_->vote().epoch.value + 1;
  if (is_initialized() && id >= directory_id_min) id |= was_initialized_flag;
  uninitialize(id, [] {});
}

bool entry_log::was_initialized() const {
  const auto id = directory_id();
  if (id != 0) return (id & was_initialized_flag) != 0;

  // Without an id, only mark_initialized() can have written the first vote.
  return !changes_->vote().epoch.is_none();
}

std::uint64_t entry_log::directory_id() const {
  const auto id = changes_->vote().epoch.value;
  return is_initialized() || id < directory_id_min ? 0 : id;
}

void entry_log::draw_directory_id(random_source& random, std::function<void()> callback) {
  const auto increment = directory_id_min + random.next() % directory_id_min;
  uninitialize(changes_->vote().epoch.value + increment, std::move(callback));
}

void entry_log::uninitialize(std::uint64_t id, std::function<void()> callback) {
  uninitializing_ = reports_initialized();
  changes_->store_vote({{id}, {}}, [this, callback = std::move(callback)] {
    uninitializing_ = false;
    callback();
  });
}

}  // namespace understudy::multi_writer
