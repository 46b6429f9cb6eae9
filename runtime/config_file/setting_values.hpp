#pragma once
/// The values of the configuration file that have a syntax of their own. Each function returns the
/// value of `key`, which must be present in the table `from`, or throws config_error.

#include <understudy/config.hpp>

#include "runtime/core/config/toml_reader.hpp"

#include <string>
#include <vector>

namespace understudy {

std::string read_plain_text(const toml_reader& from, const std::string& key);
/// Reads a name that is usable as a DNS label.
std::string read_valid_name(const toml_reader& from, const std::string& key);
/// Like read_valid_name(), but also refuses the name that stands for any node.
std::string read_node_name(const toml_reader& from, const std::string& key);
/// Reads the name of a zone or a host.
std::string read_failure_domain(const toml_reader& from, const std::string& key);
endpoint read_endpoint_at(const toml_reader& from, const std::string& key);
/// Returns the limit in bytes.
std::uint64_t read_memory_limit(const toml_reader& from, const std::string& key);

/// These three resolve a relative path (file_paths.hpp). Only the first accepts an empty one.
std::string read_optional_path(const toml_reader& from, const std::string& key);
std::string read_file_path(const toml_reader& from, const std::string& key);
std::string read_directory_path(const toml_reader& from, const std::string& key);

std::vector<std::string> read_http_hosts(const toml_reader& from, const std::string& key);
std::vector<std::string> read_http_origins(const toml_reader& from, const std::string& key);
/// Reads the URL of an OTLP/HTTP receiver.
std::string read_collector_url(const toml_reader& from, const std::string& key);

}  // namespace understudy
