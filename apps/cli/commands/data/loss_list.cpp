#include "apps/cli/commands/data/loss_list.hpp"

#include "actors/entity/builtin_requests.hpp"
#include "actors/replication/replica/partition_files.hpp"
#include "messages/text.hpp"
#include "runtime/core/config/patterns.hpp"
#include "runtime/core/json/json.hpp"
#include "runtime/core/transport/entity_path.hpp"
#include "runtime/live/posix/live_disk.hpp"
#include "runtime/node/cluster/view_codec.hpp"

#include <capnp/dynamic.h>
#include <capnp/serialize.h>
#include <fmt/format.h>
#include <kj/exception.h>

#include <algorithm>

#include "messages/entity.capnp.h"

namespace understudy {

namespace {

status load_journal(loss_list& list, const service& definition, live_disk& disk,
                    const std::string& directory) {
  std::map<loss_key, listed_loss> found;
  auto read = read_loss_files(
      disk, directory,
      {[&](loss lost) {
         const auto key = lost.key;
         found.emplace(
             key,
             listed_loss{disk.directory() + "/" + directory, std::move(lost), {}, &definition});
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

lost_request decode_entity_call(const service& owner, message::Invoke::Reader call) {
  const std::string name = call.getEntity();
  const auto entity = std::ranges::find(owner.receivers(), name, &detail::receiver_info::name);
  const auto* handler = entity == owner.receivers().end() ? nullptr : entity->find(call.getType());
  if (handler == nullptr) return {fmt::format("@{:#x}", call.getType())};
  lost_request decoded{handler->name(),
                       to_json(call.getBody().getAs<capnp::DynamicStruct>(handler->request))};
  if (!handler->is_public) return decoded;
  auto replay = make_entity_request(owner.name(), name, std::string{text_of(call.getKey())},
                                    decoded.name, decoded.json);
  replay.headers[replay_header] = "true";
  if (name_caller(replay, entities::read_caller(call.getCaller())))
    decoded.replay = std::move(replay);
  return decoded;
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
      const auto directories = loss_directories(**disk, pattern.directory(service.name()));
      if (!directories) return directories.error();
      has_journal = has_journal || !(*directories).empty();
      for (const auto& directory : *directories)
        if (auto added = load_journal(list, service, **disk, directory); !added) return added;
    }
  }
  // A drained node has a cluster view, but no directory of a replica.
  if (!has_journal && !load_view(**disk))
    return failure{errc::not_found, data + " is not a data directory of " + application.name +
                                        ": use the `data` directory from a [[node]] table"};
  return done{};
}

lost_request decode_request(const listed_loss& entry) {
  const auto& lost = entry.record;
  if (lost.type == capnp::typeId<message::OutboxRequest>()) return {"messages or timers"};
  const auto* type = entry.owner->find(lost.type);
  lost_request decoded{type != nullptr  ? type->request.getShortDisplayName().cStr()
                       : lost.type == 0 ? "-"
                                        : fmt::format("@{:#x}", lost.type)};
  if (lost.body.empty()) return decoded;
  try {
    capnp::FlatArrayMessageReader body{as_words(lost.body)};
    if (lost.type == capnp::typeId<message::Invoke>())
      return decode_entity_call(*entry.owner, body.getRoot<message::Invoke>());
    if (type == nullptr) return decoded;
    decoded.json = to_json(body.getRoot<capnp::DynamicStruct>(type->request));
    if (!type->is_internal)
      decoded.replay = {"POST", "/api/v1/services/" + lost.service + "/" + decoded.name,
                        decoded.json};
  } catch (const kj::Exception&) {  // The body does not match the schema.
  }
  return decoded;
}

}  // namespace understudy
