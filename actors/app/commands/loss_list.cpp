#include "actors/app/commands/loss_list.hpp"

#include "actors/app/admin/json.hpp"
#include "actors/replica/partition_files.hpp"
#include "runtime/config/patterns.hpp"
#include "runtime/live/live_disk.hpp"

#include <capnp/dynamic.h>
#include <capnp/serialize.h>
#include <fmt/format.h>
#include <kj/exception.h>

#include <algorithm>

namespace us {

namespace {

status add_journal(loss_list& list, const service& of, live_disk& disk,
                   const std::string& directory) {
  std::map<loss_key, listed_loss> found;
  auto read = read_loss_files(
      disk, directory,
      {[&](loss what) {
         const auto key = what.key;
         const auto* type = of.find(what.type);
         found.emplace(key,
                       listed_loss{disk.directory() + "/" + directory, std::move(what), {}, type});
       },
       [&](const loss_update& mark) {
         auto at = found.find(mark.key);
         if (at != found.end()) at->second.state = next_loss_state(at->second.state, mark.state);
       }});
  if (!read) return read.error();
  list.dropped += read->dropped;
  list.unreadable += read->unreadable_bytes;
  // What was replayed after the copy was made is not in it.
  if (read->has_copied_file)
    for (auto& [key, one] : found)
      if (is_lost(one.state)) one.state = loss_state::UNCERTAIN;
  for (auto& [key, one] : found) list.losses.push_back(std::move(one));
  auto conflicts = read_conflict_list(disk, directory);
  if (!conflicts) return conflicts.error();
  if (!conflicts->empty()) list.written_at_once.push_back({of.name(), std::move(*conflicts)});
  return done{};
}

}  // namespace

std::string printable(std::string_view bytes) {
  std::string text;
  for (const char c : bytes) {
    if (c > ' ' && c <= '~' && c != '\\')
      text += c;
    else
      text += fmt::format("\\x{:02x}", static_cast<unsigned char>(c));
  }
  return text;
}

std::string keys_text(const loss& what) {
  constexpr std::size_t shown = 4;
  std::string text;
  for (std::size_t i = 0; i < std::min(what.keys.size(), shown); ++i)
    text += (i == 0 ? "" : " ") + printable(what.keys[i]);
  if (what.keys.size() > shown) text += fmt::format(" and {} more", what.keys.size() - shown);
  return text;
}

status add_losses(loss_list& list, const app& application, const std::string& data) {
  auto disk = live_disk::look_at(data);
  if (!disk) return disk.error();
  bool any = false;
  for (const auto& service : application.services) {
    for (const auto& pattern : all_patterns()) {
      if (!pattern.files) continue;
      const auto directories = loss_directories(**disk, pattern.directory(service.name()));
      if (!directories) return directories.error();
      any = any || !(*directories).empty();
      for (const auto& directory : *directories)
        if (auto added = add_journal(list, service, **disk, directory); !added) return added;
    }
  }
  if (!any)
    return failure{errc::not_found, data + " is no data directory of " + application.name +
                                        ": name the one of a node, as `data` in its [[node]]"};
  return done{};
}

std::string request_json(const listed_loss& from) {
  if (from.type == nullptr || from.what.body.empty()) return {};
  try {
    capnp::FlatArrayMessageReader body{as_words(from.what.body)};
    return to_json(body.getRoot<capnp::DynamicStruct>(from.type->request));
  } catch (const kj::Exception&) {
    return {};
  }
}

}  // namespace us
