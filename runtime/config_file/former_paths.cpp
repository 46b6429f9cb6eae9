#include "runtime/config_file/former_paths.hpp"

#include "runtime/config_file/setting_table.hpp"
#include "runtime/core/config/file_paths.hpp"
#include "runtime/core/config/program_state.hpp"
#include "runtime/core/config/toml_file.hpp"
#include "runtime/storage/manifest.hpp"

#include <fmt/format.h>

#include <filesystem>

namespace understudy {

namespace {

namespace fs = std::filesystem;

/// Returns true if `path` has what `key` refers to. A data directory may exist and still be unused.
bool is_in_use(const std::string& key, const std::string& path) {
  std::error_code ignored;
  return fs::exists(key == "data" ? manifest_path(path) : path, ignored);
}

std::string absolute_text(const std::string& path) {
  std::error_code ignored;
  return fs::weakly_canonical(fs::absolute(path, ignored), ignored).string();
}

/// Returns the error for the path at `key` of the table `from`, or an empty string.
std::string describe_former_path(const toml_reader& from, const std::string& key) {
  const auto location = from.location(key);
  const auto path = from.tolerating_unset_variables(key).string_or(key, "");
  const auto current = path_from_file(*location.file, path);
  if (path.empty() || is_in_use(key, current)) return {};

  const auto beside_link = (fs::path{*location.file}.parent_path() / path).string();
  for (const auto& former : {resolve_path(path), resolve_path(beside_link)})
    if (is_in_use(key, former))
      return fmt::format(
          "{0}:{1}: {2}: a relative path starts at the directory of this file, and so means {3}, "
          "but the node's files are at {4}; to keep them, write {5} = \"{4}\"",
          *location.file, location.line, location.key, absolute_text(current),
          absolute_text(former), key);

  // A release may point the link at another directory, in which the node would then start empty.
  if (key == "data" && fs::path{path}.is_relative() && is_link_to_other_directory(*location.file))
    return fmt::format(
        "{}:{}: {}: this file is a link into another directory, and {} has no data; write the "
        "absolute path of the node's data directory",
        *location.file, location.line, location.key, absolute_text(current));
  return {};
}

}  // namespace

status check_former_paths(const toml_document& file, const local_nodes& local,
                          const std::map<std::string, std::string>& overrides) {
  std::string error;
  const auto check = [&error](const toml_reader& from, const std::string& key) {
    if (error.empty()) error = describe_former_path(from, key);
  };
  (void)file.read([&](const toml_reader& root) {
    const auto from = root.with_variables();
    for (const auto& node : from.elements_of("node")) {
      if (!local.contains(node.string("name"))) continue;
      for (const auto* key : node_path_keys)
        if (!overrides.contains(key)) check(node, key);
    }
    if (const auto cluster = from.table("cluster")) check(*cluster, "users");
    return done{};
  });
  return error.empty() ? status{done{}} : failure{errc::invalid_config, error};
}

}  // namespace understudy
