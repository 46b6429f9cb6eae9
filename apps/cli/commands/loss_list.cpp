#include "apps/cli/commands/loss_list.hpp"

#include "actors/node/admin/json.hpp"
#include "actors/replica/partition_files.hpp"
#include "runtime/config/patterns.hpp"
#include "runtime/live/live_disk.hpp"

#include <capnp/dynamic.h>
#include <capnp/serialize.h>
#include <fmt/format.h>
#include <kj/exception.h>

#include <algorithm>

namespace understudy {

namespace {

status load_journal(loss_list& list, const service& definition, live_disk& disk,
                    const std::string& directory) {
  std::map<loss_key, listed_loss> found;
  auto read = read_loss_files(
      disk, directory,
      {[&](loss lost) {
         const auto key = lost.key;
         const auto* type = definition.find(lost.type);
         found.emplace(key,
                       listed_loss{disk.directory() + "/" + directory, std::move(lost), {}, type});
       },
       [&](const loss_update& mark) {
         auto it = found.find(mark.key);
         if (it != found.end()) it->second.state = next_loss_state(it->second.state, mark.state);
       }});
  if (!read) return read.error();
  list.dropped += read->dropped;
  list.unreadable_bytes += read->unreadable_bytes;
  // A journal restored from a backup lacks the replays that happened after the backup.
  if (read->has_copied_file)
    for (auto& [key, entry] : found)
      if (is_lost(entry.state)) entry.state = loss_state::UNCERTAIN;
  for (auto& [key, entry] : found) {
    for (const auto& stored_key : entry.record.keys)
      entry.display_keys.push_back(definition.kinds().display_key(stored_key));
    list.losses.push_back(std::move(entry));
  }
  auto conflicts = read_conflict_list(disk, directory);
  if (!conflicts) return conflicts.error();
  for (auto& each : (*conflicts).records) each.key = definition.kinds().display_key(each.key);
  if (!conflicts->empty())
    list.write_conflicts.push_back({definition.name(), std::move(*conflicts)});
  return done{};
}

}  // namespace

std::string format_keys(const listed_loss& entry) {
  constexpr std::size_t keys_max = 4;
  const auto& keys = entry.display_keys;
  std::string text;
  for (std::size_t i = 0; i < std::min(keys.size(), keys_max); ++i)
    text.append(i == 0 ? "" : " ").append(keys[i]);
  if (keys.size() > keys_max) text += fmt::format(" and {} more", keys.size() - keys_max);
  return text;
}

status load_losses(loss_list& list, const app& application, const std::string& data) {
  auto disk = live_disk::open_read_only(data);
  if (!disk) return disk.error();
  bool has_journal = false;
  for (const auto& service : application.services) {
    for (const auto& pattern : all_patterns()) {
      if (!pattern.directory_suffix) continue;
      const auto directories = loss_directories(**disk, pattern.directory(service.name()));
      if (!directories) return directories.error();
      has_journal = has_journal || !(*directories).empty();
      for (const auto& directory : *directories)
        if (auto added = load_journal(list, service, **disk, directory); !added) return added;
    }
  }
  if (!has_journal)
    return failure{errc::not_found, data + " is not a data directory of " + application.name +
                                        ": use the `data` directory from a [[node]] table"};
  return done{};
}

std::string request_json(const listed_loss& entry) {
  if (entry.type == nullptr || entry.record.body.empty()) return {};
  try {
    capnp::FlatArrayMessageReader body{as_words(entry.record.body)};
    return to_json(body.getRoot<capnp::DynamicStruct>(entry.type->request));
  } catch (const kj::Exception&) {
    return {};
  }
}

}  // namespace understudy
