// The contents of a simulated disk, and what a power loss does to them.
//
// As in POSIX, names and file contents become durable separately. The image has two trees that map
// a path to a file, or to null for a directory. `current_` is what the process sees, and `durable_`
// is what is certain to survive a power loss. `pending_changes_` lists the creations, renames and
// removals that lead from `durable_` to `current_`. sync_directory() makes those of one directory
// durable. Each file keeps its own unsynced writes in the same way (sim_file.hpp).
#include "runtime/ports/disk.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"
#include "runtime/simulation/machine/sim_file.hpp"

#include <algorithm>
#include <limits>
#include <set>
#include <utility>

namespace understudy::sim {

namespace {

failure not_found(const std::string& path) {
  return {errc::not_found, path + ": no such file or directory"};
}

}  // namespace

// -- faults

void disk_image::unhang() {
  if (!hanging_) return;
  hanging_ = false;
  if (on_unhang_) on_unhang_();
}

void disk_image::heal() {
  is_shut_down_ = false;
  capacity_ = 0;
  fail_writes_ = 0;
  fail_syncs_ = 0;
  fail_reads_ = 0;
  flip_bits_ = 0;
  slowdown_ = 1;
  unhang();
}

void disk_image::lose_unsynced() {
  ++boot_id_;

  // As in a journaling file system, a random prefix of the directory changes survives.
  const auto kept_count =
      pending_changes_.empty() ? 0 : random_.between(0, pending_changes_.size());
  for (std::size_t i = 0; i < kept_count; ++i) apply(durable_, pending_changes_[i]);
  remove_orphans();
  pending_changes_.clear();

  // Each surviving file loses, keeps or tears its unsynced writes. After the reboot, only the
  // durable state is visible.
  for (auto& [path, content] : durable_)
    if (content) stats_.torn_writes += content->lose_unsynced(random_);
  current_ = durable_;
  recompute_usage();
}

void disk_image::wipe() {
  durable_.clear();
  current_.clear();
  pending_changes_.clear();
  recompute_usage();
}

disk_backup disk_image::back_up() const {
  disk_backup backup;
  for (const auto& [path, content] : current_) {
    auto& entry = backup[path];  // A directory keeps this null entry.
    if (!content) continue;
    auto copy = std::make_shared<stored_file>();
    copy->current = content->current.copy();
    copy->file_id = content->file_id;
    entry = std::move(copy);
  }
  return backup;
}

void disk_image::restore(const disk_backup& backup, bool copied) {
  wipe();
  for (const auto& [path, content] : backup) {
    auto& entry = current_[path];  // A directory keeps this null entry.
    if (!content) continue;
    entry = std::make_shared<stored_file>();
    entry->current = content->current.copy();
    entry->durable = content->current.copy();
    entry->file_id = copied ? file_id_random_.next() : content->file_id;
  }
  durable_ = current_;
  recompute_usage();
}

bool disk_image::corrupt_byte(const std::string& path, std::uint64_t offset) {
  auto f = find(path);
  if (!f || offset >= f->current.size()) return false;
  const auto bit = static_cast<unsigned>(random_.between(0, 7));
  f->current.flip_bit(offset, bit);
  if (offset < f->durable.size()) f->durable.flip_bit(offset, bit);
  return true;
}

// -- directory operations

disk_image::file_ptr disk_image::find(const std::string& path) const {
  auto it = current_.find(path);
  return it == current_.end() ? nullptr : it->second;
}

bool disk_image::is_directory(const std::string& path) const {
  if (path.empty()) return true;
  auto it = current_.find(path);
  return it != current_.end() && !it->second;
}

result<disk_image::file_ptr> disk_image::create(const std::string& path) {
  if (!is_directory(parent_of(path))) return not_found(parent_of(path));
  if (is_directory(path)) return failure{errc::io_failed, path + ": is a directory"};
  auto created = std::make_shared<stored_file>();
  created->file_id = file_id_random_.next();
  record_change({directory_change::kind::add, path, {}, created});
  return created;
}

status disk_image::make_directory(const std::string& path) {
  if (is_directory(path)) return done{};
  if (find(path)) return failure{errc::io_failed, path + ": is a file"};
  // Create missing parent directories, like `mkdir -p`.
  if (auto parent = parent_of(path); !is_directory(parent))
    if (auto created = make_directory(parent); !created) return created;
  record_change({directory_change::kind::add, path, {}, nullptr});
  return done{};
}

status disk_image::rename(const std::string& from, const std::string& to) {
  if (!current_.contains(from)) return not_found(from);
  if (!is_directory(parent_of(to))) return not_found(parent_of(to));
  if (from == to) return done{};

  // As in POSIX, a file may replace a file, and a directory may replace an empty directory.
  const auto directory = is_directory(from);
  if (current_.contains(to)) {
    const bool is_replaceable = directory == is_directory(to) && list(to).empty();
    if (!is_replaceable) return failure{errc::io_failed, to + ": cannot be replaced by " + from};
  }
  if (directory && to.starts_with(from + "/"))
    return failure{errc::io_failed, from + ": cannot be moved into itself"};
  record_change({directory_change::kind::rename, from, to, current_[from]});
  return done{};
}

status disk_image::remove(const std::string& path) {
  if (!current_.contains(path)) return not_found(path);
  if (is_directory(path) && !list(path).empty())
    return failure{errc::io_failed, path + ": directory not empty"};
  record_change({directory_change::kind::remove, path, {}, nullptr});
  return done{};
}

std::vector<std::string> disk_image::list(const std::string& directory) const {
  std::vector<std::string> names;
  for (const auto& [path, content] : current_)
    if (parent_of(path) == directory)
      names.push_back(path.substr(directory.empty() ? 0 : directory.size() + 1));
  return names;
}

void disk_image::sync_directory(const std::string& directory) {
  // Make the changes in this directory durable, and keep all others pending.
  std::vector<directory_change> remaining;
  for (auto& each : pending_changes_) {
    const auto renamed = each.type == directory_change::kind::rename;
    const bool touches_directory =
        parent_of(each.path) == directory || (renamed && parent_of(each.to) == directory);
    if (!touches_directory) {
      remaining.push_back(std::move(each));
      continue;
    }
    apply(durable_, each);
    // The rename is now durable, but the creation under the old name may still be pending. Drop the
    // pending creation, so that the file cannot end up with two names.
    if (renamed)
      std::erase_if(remaining, [&](const directory_change& c) {
        return c.type == directory_change::kind::add && c.path == each.path;
      });
  }
  pending_changes_ = std::move(remaining);
}

// Removes the durable entries whose parent directory did not survive the power loss.
void disk_image::remove_orphans() {
  // A directory sorts before its contents, so one pass also removes the contents of an orphan.
  for (auto it = durable_.begin(); it != durable_.end();) {
    const auto parent = parent_of(it->first);
    const auto parent_entry = durable_.find(parent);
    const bool has_parent = parent_entry != durable_.end() && !parent_entry->second;
    if (parent.empty() || has_parent)
      ++it;
    else
      it = durable_.erase(it);
  }
}

// Applies `c` to one of the two trees. A null content stands for a directory.
void disk_image::apply(tree& entries, const directory_change& c) {
  switch (c.type) {
    case directory_change::kind::add: entries[c.path] = c.content; return;
    case directory_change::kind::remove: entries.erase(c.path); return;
    case directory_change::kind::rename: break;
  }
  entries.erase(c.path);
  entries[c.to] = c.content;
  if (c.content) return;
  // Renaming a directory also moves all entries below the directory.
  const auto prefix = c.path + "/";
  for (auto it = entries.lower_bound(prefix);
       it != entries.end() && it->first.starts_with(prefix);) {
    entries[c.to + "/" + it->first.substr(prefix.size())] = it->second;
    it = entries.erase(it);
  }
}

// Makes `c` visible at once. It becomes durable when its directory is synced.
void disk_image::record_change(directory_change c) {
  // The files under both names may lose their link. recompute_usage() marks those that keep one.
  for (const auto& name : {c.path, c.to})
    if (auto replaced = find(name)) replaced->linked = false;
  apply(current_, c);
  pending_changes_.push_back(std::move(c));
  recompute_usage();
}

// -- space

std::uint64_t disk_image::free_bytes() const {
  if (capacity_ == 0) return std::numeric_limits<std::uint64_t>::max();
  return capacity_ > used_bytes_ ? capacity_ - used_bytes_ : 0;
}

void disk_image::update_usage(const stored_file& f, std::uint64_t old_size) {
  if (f.linked) used_bytes_ = used_bytes_ - old_size + f.current.size();
}

void disk_image::recompute_usage() {
  used_bytes_ = 0;
  for (auto& [path, content] : current_) {
    if (!content) continue;
    content->linked = true;
    used_bytes_ += content->current.size();
  }
}

// -- file contents

status disk_image::write(stored_file& f, std::uint64_t offset, std::span<const std::byte> bytes) {
  ++stats_.writes;
  auto written_bytes = bytes.size();
  const auto old_size = f.current.size();
  const auto end = offset + bytes.size();
  // An unlinked file does not count towards the disk's capacity.
  const auto full = f.linked && end > old_size && end - old_size > free_bytes();
  const auto failed = random_.bernoulli(fail_writes_);

  // A full disk takes the bytes that fit, and a failed write a random prefix.
  if (full) {
    const auto size_max = old_size + free_bytes();
    written_bytes = static_cast<std::size_t>(size_max > offset ? size_max - offset : 0);
  } else if (failed) {
    written_bytes = static_cast<std::size_t>(random_.between(0, bytes.size()));
  }
  if (written_bytes > 0) f.write(offset, bytes.first(written_bytes));
  update_usage(f, old_size);
  if (!full && !failed) return done{};
  ++stats_.errors;
  if (full) return failure{errc::disk_full, "no space left on the simulated disk"};
  return failure{errc::io_failed, "write: input/output error (simulated)"};
}

result<std::size_t> disk_image::read(stored_file& f, std::uint64_t offset,
                                     std::span<std::byte> buffer) {
  if (random_.bernoulli(fail_reads_)) {
    ++stats_.errors;
    return failure{errc::io_failed, "read: input/output error (simulated)"};
  }
  const auto count = f.current.read(offset, buffer);

  // A flipped bit affects only this read, and not the stored data.
  if (count > 0 && random_.bernoulli(flip_bits_)) {
    ++stats_.errors;
    buffer[random_.between(0, count - 1)] ^= std::byte{1} << random_.between(0, 7);
  }
  return count;
}

status disk_image::truncate(stored_file& f, std::uint64_t size) {
  const auto old_size = f.current.size();
  const bool exceeds_space = size > old_size && size - old_size > free_bytes();
  if (f.linked && exceeds_space) {
    ++stats_.errors;
    return failure{errc::disk_full, "no space left on the simulated disk"};
  }
  f.truncate(size);
  update_usage(f, old_size);
  return done{};
}

status disk_image::sync(stored_file& f) {
  ++stats_.syncs;
  if (!random_.bernoulli(fail_syncs_)) {
    f.sync();
    return done{};
  }

  // As on Linux, the writes stay readable, but a later sync does not make them durable.
  ++stats_.errors;
  f.resolve_pending(random_);
  return failure{errc::io_failed, "fsync: input/output error (simulated)"};
}

}  // namespace understudy::sim
