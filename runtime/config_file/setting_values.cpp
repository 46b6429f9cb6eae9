#include "runtime/config_file/setting_values.hpp"

#include "runtime/config_file/node_validator.hpp"
#include "runtime/core/calls/actor_options.hpp"
#include "runtime/core/config/file_paths.hpp"
#include "runtime/core/config/node_endpoints.hpp"

#include <algorithm>
#include <locale>

namespace understudy {

namespace {

/// Returns the length of the prefix "http://" or "https://" of `url`, or 0 if it has neither.
std::size_t http_scheme_length(std::string_view url) {
  for (const std::string_view scheme : {"http://", "https://"})
    if (url.starts_with(scheme)) return scheme.size();
  return 0;
}

}  // namespace

std::string read_plain_text(const toml_reader& from, const std::string& key) {
  return from.string(key);
}

std::string read_valid_name(const toml_reader& from, const std::string& key) {
  auto name = from.string(key);
  if (!is_valid_node_name(name))
    from.fail(key,
              "\"" + name + "\" is not a valid name: use 1 to 63 characters from a-z, 0-9 and -");
  return name;
}

std::string read_node_name(const toml_reader& from, const std::string& key) {
  auto name = read_valid_name(from, key);
  if (name == detail::any_node)
    from.fail(key, "\"any\" stands for any node in a call to an actor; choose another name");
  return name;
}

std::string read_failure_domain(const toml_reader& from, const std::string& key) {
  constexpr std::size_t domain_bytes_max = 253;
  auto name = from.string(key);
  const auto is_allowed = [](char c) {
    return std::isalnum(c, std::locale::classic()) || c == '-' || c == '_' || c == '.' || c == ':';
  };
  if (name.size() > domain_bytes_max || !std::ranges::all_of(name, is_allowed))
    from.fail(key,
              "\"" + name +
                  "\" is not a valid name: use up to 253 letters, digits, '-', '_', '.' and ':'");
  return name;
}

endpoint read_endpoint_at(const toml_reader& from, const std::string& key) {
  auto parsed = parse_endpoint(from.string(key));
  if (!parsed) from.fail(key, parsed.error().text);
  return *parsed;
}

std::uint64_t read_memory_limit(const toml_reader& from, const std::string& key) {
  return from.size_or(key, memory_max_bytes_min, 0);
}

std::string read_optional_path(const toml_reader& from, const std::string& key) {
  auto path = path_from_file(*from.location(key).file, from.string(key));
  if (const auto part = find_shell_syntax(path); !part.empty())
    from.fail(key, "only a shell would expand \"" + part +
                       "\"; write the path in full, or in a file a variable such as ${HOME}");
  return path;
}

std::string read_file_path(const toml_reader& from, const std::string& key) {
  // The cluster's settings repeat the path of some node's file, whose directory is unknown here.
  auto path = from.expands_variables() ? read_optional_path(from, key) : from.string(key);
  if (path.empty()) from.fail(key, "must be a file, is empty");
  return path;
}

std::string read_directory_path(const toml_reader& from, const std::string& key) {
  auto path = read_optional_path(from, key);
  if (path.empty()) from.fail(key, "must be a directory, is empty");
  return path;
}

std::vector<std::string> read_http_hosts(const toml_reader& from, const std::string& key) {
  std::vector<std::string> hosts;
  for (const auto& each : from.strings(key)) {
    // With any port appended, the parser of endpoints checks the name.
    const auto parsed = parse_endpoint(each + ":80");
    if (!parsed)
      from.fail(key, "\"" + each +
                         "\" is not a host name; list each name in full and without a port, such "
                         "as \"kv.example.com\"");
    hosts.push_back(without_final_dot((*parsed).host));
  }
  return hosts;
}

// A browser writes an origin in lower case, and without a path or the scheme's default port.
std::vector<std::string> read_http_origins(const toml_reader& from, const std::string& key) {
  auto origins = from.strings(key);
  for (const auto& each : origins) {
    const auto host = http_scheme_length(each);
    const bool has_host = host != 0 && host < each.size();
    const bool has_default_port = each.ends_with(each.starts_with("https://") ? ":443" : ":80");
    const bool has_other_characters =
        each.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-_.:[]", host) != each.npos;
    if (!has_host || has_default_port || has_other_characters)
      from.fail(key, "\"" + each +
                         "\" is not an origin; list each one as a browser sends it, such as "
                         "\"https://shop.example.com\" or \"http://localhost:5173\"");
  }
  return origins;
}

std::string read_collector_url(const toml_reader& from, const std::string& key) {
  auto url = from.string(key);
  const auto host = http_scheme_length(url);
  const auto path = url.find('/', host);
  const bool has_all_parts = host != 0 && path != host && path != url.npos;
  const bool is_printable = std::ranges::all_of(url, [](char c) { return c > ' ' && c <= '~'; });
  if (!has_all_parts || !is_printable)
    from.fail(key,
              "must be the full URL of a collector's OTLP/HTTP receiver, such as "
              "\"http://127.0.0.1:4318/v1/traces\"");
  if (url.find_first_of("@?") != url.npos)
    from.fail(key,
              "must have neither credentials nor a query, because every reader sees the settings; "
              "let a collector next to the nodes log in to your backend");
  return url;
}

}  // namespace understudy
