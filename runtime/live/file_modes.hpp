#pragma once
/// Warns of files through which other users of the machine could gain the rights of a node. The
/// warning is the log record `file_mode_unsafe`. A missing file causes no warning.

#include <understudy/config.hpp>

#include "runtime/ports/log_sink.hpp"

#include <string>

namespace understudy {

/// Returns true if the group or all users may write to the file.
bool is_writable_by_others(const std::string& path);

/// Logs a warning if other users may change the users file, or may change or read the node's key.
/// The group may read both files, as with a Kubernetes secret. The users file holds only hashes.
void check_secret_files(log_sink& log, const cluster_config& cluster, const node_config& node);

/// Logs a warning if other users may change the program of a hook or a health check.
void check_program_file(log_sink& log, const std::string& path);

}  // namespace understudy
