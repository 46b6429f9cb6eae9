#include "actors/replication/losses/conflict_list.hpp"

#include <understudy/record.hpp>

#include "messages/frame.hpp"
#include "messages/text.hpp"
#include "runtime/ports/whole_file.hpp"
#include "runtime/storage/log/segment_files.hpp"

#include <capnp/message.h>
#include <capnp/serialize.h>
#include <kj/exception.h>
#include <xxhash.h>

#include <algorithm>

#include "messages/loss.capnp.h"

namespace understudy {

namespace {

constexpr std::size_t bytes_max = 16u << 20;
constexpr std::size_t key_bytes_max = 1024;  ///< Longer keys are truncated in the list.

std::string conflict_list_path(const std::string& directory) {
  return directory + "/conflicts";
}

/// Returns the checksum of the resolved vector. Only this field needs a checksum: a corrupted
/// vector could hide lost writes, whereas the rest of the conflict list is informational.
std::uint64_t checksum_of(const std::string& resolved_vector) {
  return XXH3_64bits(resolved_vector.data(), resolved_vector.size());
}

}  // namespace

void conflict_counter::add(const std::string& key) {
  ++counts_[key];

  // Halving evicts the keys with the fewest conflicts, and keeps the order of the others.
  while (counts_.size() > tracked_keys_max) {
    for (auto& entry : counts_) entry.second /= 2;
    std::erase_if(counts_, [](const auto& entry) { return entry.second == 0; });
  }
}

std::vector<conflict_list::record> conflict_counter::top_records(
    const std::function<bool(const std::string&)>& is_unresolved) const {
  std::vector<conflict_list::record> records;
  for (const auto& [key, count] : counts_) records.push_back({key, count, is_unresolved(key)});
  std::ranges::stable_sort(records, std::greater{}, &conflict_list::record::conflicts);
  if (records.size() > listed_keys_max) records.resize(listed_keys_max);
  return records;
}

status write_conflict_list(disk& storage, const std::string& directory,
                           const conflict_list& conflicts) {
  if (conflicts.empty()) {
    const auto removed = storage.remove(conflict_list_path(directory));
    if (removed || removed.error().code == errc::not_found) return done{};
    return removed;
  }
  capnp::MallocMessageBuilder message;
  auto list = message.initRoot<message::ConflictList>();
  list.setUnresolvedCount(conflicts.unresolved_count);
  list.setResolvedVector(data_of(conflicts.resolved_vector));
  list.setResolvedVectorHash(checksum_of(conflicts.resolved_vector));
  auto records = list.initRecords(static_cast<unsigned>(conflicts.records.size()));
  for (unsigned i = 0; i < records.size(); ++i) {
    const auto& each = conflicts.records[i];
    records[i].setKey(data_of(std::string_view{each.key}.substr(0, key_bytes_max)));
    records[i].setConflicts(each.conflicts);
    records[i].setUnresolved(each.unresolved);
  }
  if (auto created = make_log_directory(storage, directory); !created) return created;
  return replace_file(storage, conflict_list_path(directory), to_bytes(message));
}

result<conflict_list> read_conflict_list(disk& storage, const std::string& directory) {
  const auto path = conflict_list_path(directory);
  auto bytes = read_whole_file(storage, path, bytes_max);
  if (!bytes && bytes.error().code == errc::not_found) return conflict_list{};
  if (!bytes) return bytes.error();
  const failure corruption{errc::corrupted, path + ": is damaged"};
  if (bytes->empty() || bytes->size() % sizeof(capnp::word) != 0) return corruption;
  try {
    capnp::FlatArrayMessageReader reader{as_words(*bytes),
                                         reader_options(bytes->size() / sizeof(capnp::word))};
    const auto list = reader.getRoot<message::ConflictList>();
    conflict_list conflicts{
        list.getUnresolvedCount(), {}, std::string{text_of(list.getResolvedVector())}};
    // A damaged vector could hide lost writes, so it is dropped. The rest is only informational.
    if (checksum_of(conflicts.resolved_vector) != list.getResolvedVectorHash())
      conflicts.resolved_vector.clear();
    for (const auto each : list.getRecords())
      conflicts.records.push_back(
          {std::string{text_of(each.getKey())}, each.getConflicts(), each.getUnresolved()});
    return conflicts;
  } catch (const kj::Exception&) {
    return corruption;
  }
}

}  // namespace understudy
