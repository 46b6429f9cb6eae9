#include "runtime/node/cluster/service_files.hpp"

#include "runtime/node/cluster/cluster_identity.hpp"
#include "runtime/storage/quarantine.hpp"

#include <algorithm>

namespace understudy {

namespace {

/// The mark is an empty file beside the service's directory, so it fits on a full disk.
constexpr std::string_view removal_mark_prefix = "_deleted-";

std::string removal_mark_of(const std::string& service) {
  return std::string{removal_mark_prefix} + service;
}

/// Durably removes `name` from the data directory, if it is there.
status remove_if_present(disk& storage, const std::string& name) {
  const auto removed = remove_tree(storage, name);
  if (!removed && removed.error().code != errc::not_found) return removed;
  return storage.sync_directory("");
}

/// Removes what the directory `path` contains.
status empty_directory(disk& storage, const std::string& path) {
  const auto names = storage.list(path);
  if (!names) return names.error();
  for (const auto& each : *names)
    if (auto removed = remove_tree(storage, path + "/" + each); !removed) return removed;
  return (*names).empty() ? status{done{}} : storage.sync_directory(path);
}

/// Lets the directory create the groups of `service`, should the name be used again.
status forget_found_group(disk& storage, const std::string& service) {
  auto origin = load_origin(storage);
  if (std::erase(origin.found_groups, service) == 0) return done{};
  cluster_identity unused;  // Only the next process can run the service.
  return store_origin(storage, unused, origin);
}

std::uint64_t measure_tree(disk& storage, const std::string& path) {
  // The listing fails for a file.
  if (const auto names = storage.list(path); names && !(*names).empty()) {
    std::uint64_t sum = 0;
    for (const auto& each : *names)
      if (!storage.is_link(path + "/" + each)) sum += measure_tree(storage, path + "/" + each);
    return sum;
  }
  const auto opened = storage.open(path, open_mode::read);
  if (!opened) return 0;
  const auto size = (*opened)->size();
  return size ? *size : 0;
}

}  // namespace

std::vector<std::string> services_deleted_since(const cluster_view& previous,
                                                const cluster_view& next) {
  std::vector<std::string> names;
  // A provisional view says nothing about the age of the files.
  if (previous.generation() == 0) return names;
  for (const auto& [name, version] : next.deleted_services)
    if (version > previous.version && previous.placements.contains(name)) names.push_back(name);
  return names;
}

status mark_for_removal(disk& storage, const std::vector<std::string>& services) {
  if (services.empty()) return done{};
  for (const auto& each : services)
    if (auto mark = storage.open(removal_mark_of(each), open_mode::create); !mark)
      return mark.error();
  return storage.sync_directory("");
}

status remove_service_files(disk& storage, const std::string& service) {
  // The operator may have put the service on a disk of its own, by a link or a mount. The directory
  // then stays, empty.
  if (auto emptied = empty_directory(storage, service); !emptied) return emptied;
  if (!storage.is_link(service)) (void)remove_if_present(storage, service);
  if (auto forgotten = forget_found_group(storage, service); !forgotten) return forgotten;
  return remove_if_present(storage, removal_mark_of(service));
}

status remove_marked_services(disk& storage) {
  const auto names = storage.list("");
  if (!names) return names.error();
  for (const auto& each : *names) {
    if (!each.starts_with(removal_mark_prefix)) continue;
    const auto service = each.substr(removal_mark_prefix.size());
    // An empty name would stand for the whole data directory.
    if (service.empty() || service.starts_with('.')) continue;
    if (auto removed = remove_service_files(storage, service); !removed) return removed;
  }
  return done{};
}

std::uint64_t measure_service_files(disk& storage, const std::string& service) {
  return measure_tree(storage, service);
}

}  // namespace understudy
