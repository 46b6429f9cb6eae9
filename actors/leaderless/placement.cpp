#include "actors/leaderless/placement.hpp"

#include "runtime/ports/whole_file.hpp"
#include "runtime/storage/log/segment_files.hpp"

#include <xxhash.h>

#include <algorithm>
#include <optional>
#include <sstream>
#include <utility>

namespace understudy::leaderless {

namespace {

constexpr std::string_view format_prefix = "understudy placement, format ";
constexpr unsigned format_version = 1;
constexpr std::size_t bytes_max = 1u << 20;

std::string encode(const placement& table) {
  std::ostringstream text;
  text << format_prefix << format_version << "\nversion " << table.version << "\npartitions "
       << table.partitions << "\nreplicas " << table.replicas << "\nnodes";
  for (const auto& each : table.nodes) text << ' ' << each;
  text << '\n';
  return text.str();
}

result<placement> decode(const std::string& text, const std::string& path) {
  if (!text.starts_with(format_prefix)) return failure{errc::corrupted, path + ": is damaged"};
  std::istringstream in{text.substr(format_prefix.size())};
  unsigned format = 0;
  in >> format;
  if (in && format > format_version)
    return newer_format_error(path, "written in format", format, format_version);
  placement read;
  std::string names[4];
  in >> names[0] >> read.version >> names[1] >> read.partitions >> names[2] >> read.replicas >>
      names[3];
  const bool valid = in && names[0] == "version" && names[1] == "partitions" &&
                     names[2] == "replicas" && names[3] == "nodes";
  for (std::string node; in >> node;) read.nodes.push_back(node);
  if (!valid || read.nodes.empty() || text.back() != '\n')
    return failure{errc::corrupted, path + ": is damaged"};
  return read;
}

/// Returns nullopt if the file does not exist.
result<std::optional<placement>> load(disk& storage, const std::string& path) {
  const auto text = read_whole_file(storage, path, bytes_max);
  if (!text && text.error().code == errc::not_found) return std::optional<placement>{};
  if (!text) return text.error();
  auto read = decode(*text, path);
  if (!read) return read.error();
  return std::optional{std::move(*read)};
}

status store(disk& storage, const std::string& directory, const std::string& path,
             const placement& table) {
  if (auto made = make_log_directory(storage, directory); !made) return made;
  return replace_file(storage, path, encode(table));
}

std::string describe(const placement& table) {
  std::string text = std::to_string(table.replicas) + " of the nodes ";
  for (std::size_t i = 0; i < table.nodes.size(); ++i) text += (i > 0 ? ", " : "") + table.nodes[i];
  return text;
}

}  // namespace

placement make_placement(std::vector<std::string> nodes, std::size_t replicas,
                         std::uint32_t partitions) {
  std::ranges::sort(nodes);
  const auto count = replicas == 0 ? nodes.size() : std::min(replicas, nodes.size());
  return {1, partitions, count, std::move(nodes)};
}

std::uint64_t placement_hash(const placement& table) {
  const auto text = encode(table);
  return XXH3_64bits(text.data(), text.size());
}

status store_or_verify_placement(disk& storage, const std::string& directory,
                                 const placement& configured) {
  const auto path = directory + "/table";
  const auto stored = load(storage, path);
  if (!stored) return stored.error();
  if (!*stored) return store(storage, directory, path, configured);
  if (**stored == configured) return done{};
  return failure{
      errc::invalid_config,
      "the records of " + directory.substr(0, directory.find('/')) + " are on " +
          describe(**stored) + ", but the configuration places them on " + describe(configured) +
          ": rebalancing is not supported. Restore the previous nodes and replicas settings. "
          "If a wrong configuration file created only this directory, empty only this directory"};
}

}  // namespace understudy::leaderless
