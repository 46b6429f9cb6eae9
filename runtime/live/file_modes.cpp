#include "runtime/live/file_modes.hpp"

#include <fmt/format.h>

#include <sys/stat.h>

namespace understudy {

namespace {

constexpr mode_t others_write = S_IWGRP | S_IWOTH;

/// Returns the permission bits of the file, or 0 if it does not exist.
mode_t mode_of(const std::string& path) {
  struct stat file {};
  return ::stat(path.c_str(), &file) == 0 ? file.st_mode & 0777 : 0;
}

/// Logs a warning if the mode of the file has one of the bits in `unsafe`.
void check_file_mode(log_sink& log, const std::string& path, mode_t unsafe, const char* reason) {
  if (const auto mode = mode_of(path); (mode & unsafe) != 0)
    log.write(severity::warning, "file_mode_unsafe",
              {{"file", path}, {"mode", fmt::format("{:04o}", mode)}, {"reason", reason}});
}

}  // namespace

bool is_writable_by_others(const std::string& path) {
  return (mode_of(path) & others_write) != 0;
}

void check_secret_files(log_sink& log, const cluster_config& cluster, const node_config& node) {
  const auto* reason =
      "other users of this machine could gain access to the cluster; run chmod 600";
  if (!cluster.users.empty()) check_file_mode(log, cluster.users, others_write, reason);
  if (!node.tls.empty())
    check_file_mode(log, node.tls + "/tls.key", others_write | S_IROTH, reason);
}

void check_program_file(log_sink& log, const std::string& path) {
  check_file_mode(
      log, path, others_write,
      "other users of this machine could make the node run any program; run chmod go-w");
}

}  // namespace understudy
