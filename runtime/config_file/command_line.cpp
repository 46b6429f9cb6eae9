#include "runtime/config_file/command_line.hpp"

#include "runtime/core/config/standard_descriptors.hpp"

#include <csignal>
#include <cstdlib>

namespace understudy {

namespace {

template <class Named>
std::string unknown_name_message(const cluster_config& config, std::string_view kind,
                                 std::string_view name, const std::vector<Named>& candidates) {
  std::string names;
  for (const auto& each : candidates) names += (names.empty() ? "" : ", ") + each.name;
  return config.file + ": there is no " + std::string{kind} + " " + std::string{name} +
         "; it has " + (names.empty() ? "none" : names);
}

}  // namespace

void reset_inherited_state() {
  reserve_standard_descriptors();

  struct sigaction on_child {};
  ::sigaction(SIGCHLD, nullptr, &on_child);
  if (on_child.sa_handler == SIG_IGN) std::signal(SIGCHLD, SIG_DFL);
}

std::string default_config_file(const std::string& program) {
  const char* from_env = std::getenv("UNDERSTUDY_CONFIG");
  return from_env == nullptr || *from_env == '\0' ? program + ".toml" : from_env;
}

std::string unknown_node_message(const cluster_config& config, std::string_view name) {
  return unknown_name_message(config, "node", name, config.nodes);
}

std::string unknown_service_message(const cluster_config& config, std::string_view name) {
  return unknown_name_message(config, "service", name, config.services);
}

}  // namespace understudy
