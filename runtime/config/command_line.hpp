#pragma once
/// What every program does before its command: it takes standard descriptors of its own, finds its
/// configuration file, and says what is wrong with a name. A command that was given a wrong name
/// must say so, and never that all is well.

#include <understudy/config.hpp>

#include <string>
#include <string_view>

namespace understudy {

/// First of all in main(). A program may be started with standard descriptors closed (`kv run
/// >&-`). The next files that it opens would take their numbers, and what is printed would be
/// written into these: log lines into the change log. So closed ones lead to /dev/null.
void reserve_standard_descriptors();

/// The file that is read without --config: the one that UNDERSTUDY_CONFIG names, else PROGRAM.toml
/// in the working directory.
std::string default_config_file(const std::string& program);

/// "demo.toml: there is no node x; it has a, b, c"
std::string unknown_node_message(const cluster_config& config, std::string_view name);
/// The same of a service.
std::string unknown_service_message(const cluster_config& config, std::string_view name);

}  // namespace understudy
