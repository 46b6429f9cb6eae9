#include "runtime/storage/log/open_log.hpp"

#include "runtime/storage/log/corruption.hpp"
#include "runtime/storage/log/segmented_log.hpp"
#include "runtime/storage/redo/redo_log.hpp"

#include <algorithm>

namespace understudy {

namespace {

enum class on_damage : unsigned char { fail, skip };

/// Returns true if two scans have come to the same conclusions about a log.
bool same_content(const recovered_log& first, const recovered_log& second) {
  const auto same = [](const recovered_segment& a, const recovered_segment& b) {
    return a.name.text() == b.name.text() && a.content.end == b.content.end;
  };
  const bool same_entries =
      first.epochs.first() == second.epochs.first() && first.epochs.last() == second.epochs.last();
  const bool same_damage =
      first.trust == second.trust &&
      first.damage.value_or(failure{}).text == second.damage.value_or(failure{}).text;
  return same_entries && same_damage && first.vote.epoch == second.vote.epoch &&
         std::ranges::equal(first.segments, second.segments, same);
}

/// Scans the log, and repeats the scan if recovery may give up any records. A transient read error
/// would otherwise destroy valid records.
result<recovered_log> scan_and_verify(const log_files& files, unsynced_tail tail_state,
                                      on_damage policy) {
  const auto scan = [&]() -> result<recovered_log> {
    auto found = scan_log(*files.storage, files.directory, tail_state);
    if (found && found->damage && policy == on_damage::fail) return *found->damage;
    return found;
  };

  // A log without any flaw needs only one scan.
  auto recovered = scan();
  if (!recovered) return recovered;
  const bool may_lose_records = tail_state == unsynced_tail::lost || recovered->has_torn_tail ||
                                recovered->damage || recovered->trust != log_trust::intact;
  if (!may_lose_records) return recovered;

  // If the two scans disagree, the fault is in the reads, and the files must not be repaired.
  auto rescanned = scan();
  if (rescanned && !same_content(*recovered, *rescanned))
    return inconsistent_reads_error(files.directory);
  return rescanned;
}

result<opened_log> recover_and_open(const ports& used, std::string directory,
                                    const log_options& options, on_damage policy) {
  // Fence the work items of any earlier log instance in this directory.
  auto files = acquire_directory(used.disk, std::move(directory));

  // The newest writes may be durable only in the redo log.
  if (auto flushed = flush_redo_log(*files->storage, options.redo.get(), files->directory);
      !flushed)
    return flushed.error();
  if (auto created = make_log_directory(*files->storage, files->directory); !created)
    return created.error();

  // Find out what the files hold, and only then change them.
  auto recovered = scan_and_verify(*files, options.tail_state, policy);
  if (!recovered) return recovered.error();
  if (auto repaired = repair_log(*files->storage, files->directory, *recovered, options.tail_state);
      !repaired)
    return repaired.error();

  auto damage = recovered->damage;
  auto log = std::make_unique<segmented_log>(std::move(files), used.executor, used.clock, options);
  if (auto started = log->start(std::move(*recovered)); !started) return started.error();
  return opened_log{std::move(log), std::move(damage)};
}

}  // namespace

result<std::unique_ptr<change_log>> open_segmented_log(std::shared_ptr<disk> storage,
                                                       std::shared_ptr<executor> items,
                                                       std::shared_ptr<clock> time,
                                                       std::string directory, log_options options) {
  ports used;
  used.disk = std::move(storage);
  used.executor = std::move(items);
  used.clock = std::move(time);
  auto opened = recover_and_open(used, std::move(directory), options, on_damage::fail);
  if (!opened) return opened.error();
  return std::move(opened->log);
}

result<opened_log> open_log_after_damage(const ports& node_ports, std::string directory,
                                         log_options options) {
  return recover_and_open(node_ports, std::move(directory), options, on_damage::skip);
}

result<std::optional<std::string>> describe_lost_end(disk& storage, const std::string& directory) {
  auto mark = read_watermark(storage, watermark_path(directory));
  if (!mark) return mark.error();
  if (mark->trust != log_trust::lost_end) return std::optional<std::string>{};

  // The watermark knows how long the segment was, unless it is a copy or the log had none.
  auto text = directory + ": the change log has lost its end";
  if (mark->end != 0)
    text += " (" + mark->segment.text() + " had at least " + std::to_string(mark->end) +
            " bytes of records)";
  return std::optional{std::move(text)};
}

}  // namespace understudy
