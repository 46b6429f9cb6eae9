#include "runtime/storage/log/corruption.hpp"
#include "runtime/storage/log/segmented_log.hpp"
#include "runtime/storage/redo/redo_log.hpp"

#include <algorithm>

namespace understudy {

namespace {

bool same_content(const recovered_log& first, const recovered_log& second) {
  const auto same = [](const recovered_segment& a, const recovered_segment& b) {
    return a.name.text() == b.name.text() && a.content.end == b.content.end;
  };
  return first.epochs.last() == second.epochs.last() && first.vote.epoch == second.vote.epoch &&
         std::ranges::equal(first.segments, second.segments, same);
}

/// Scans the log, and repeats the scan if recovery may truncate the log. Recovery truncates at the
/// first invalid record, so a transient read error would otherwise destroy valid records.
result<recovered_log> scan_and_verify(const log_files& files, unsynced_tail tail_state) {
  auto recovered = scan_log(*files.storage, files.directory, tail_state);
  if (!recovered || (tail_state != unsynced_tail::lost && !recovered->has_torn_tail))
    return recovered;
  auto rescanned = scan_log(*files.storage, files.directory, tail_state);
  if (rescanned && !same_content(*recovered, *rescanned))
    return inconsistent_reads_error(files.directory);
  return rescanned;
}

}  // namespace

result<std::unique_ptr<change_log>> open_segmented_log(std::shared_ptr<disk> storage,
                                                       std::shared_ptr<executor> jobs,
                                                       std::shared_ptr<clock> time,
                                                       std::string directory, log_options options) {
  // Fence the jobs of any earlier log instance in this directory.
  auto files = acquire_directory(std::move(storage), std::move(directory));
  if (auto flushed = flush_redo_log(*files->storage, options.redo.get(), files->directory);
      !flushed)
    return flushed.error();
  if (auto created = make_log_directory(*files->storage, files->directory); !created)
    return created.error();
  auto recovered = scan_and_verify(*files, options.tail_state);
  if (!recovered) return recovered.error();
  if (auto repaired = repair_log(*files->storage, files->directory, *recovered, options.tail_state);
      !repaired)
    return repaired.error();
  auto log =
      std::make_unique<segmented_log>(std::move(files), std::move(jobs), std::move(time), options);
  if (auto started = log->start(std::move(*recovered)); !started) return started.error();
  return std::unique_ptr<change_log>{std::move(log)};
}

}  // namespace understudy
