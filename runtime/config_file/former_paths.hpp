#pragma once
/// Finds the files that a node would leave behind, because a relative path starts at the directory
/// of the configuration file (file_paths.hpp). In release 0.1.0 it started at the working
/// directory. A node that overlooked its data there would start empty, and might create a new
/// cluster.

#include "runtime/config_file/command_line.hpp"

#include <map>
#include <string>

namespace understudy {

/// Fails if the users file, or a path of one of the `local` nodes, exists only relative to the
/// working directory, or if a new data directory would depend on the target of a link. Skips the
/// keys of `[[node]]` that the command line has set in `overrides`. Leaves all other errors in
/// `file` to its reader.
status check_former_paths(const toml_document& file, const local_nodes& local,
                          const std::map<std::string, std::string>& overrides = {});

}  // namespace understudy
