#include "runtime/node/settings/access_rules.hpp"

#include "runtime/config_file/shared_settings.hpp"
#include "runtime/node/settings/user_directory.hpp"

#include <algorithm>

namespace understudy {

namespace {

void keep_common_names(std::vector<std::string>& names, const std::vector<std::string>& others) {
  std::erase_if(names, [&](const auto& each) { return std::ranges::count(others, each) == 0; });
}

}  // namespace

access_rules access_rules_of(const std::string& text) {
  const auto parsed = parse_access_settings(text);
  if (!parsed) return {};
  const auto& config = *parsed;
  return {anonymous_role_of(config), config.http_hosts, config.http_origins, config.insecure,
          !config.users.empty()};
}

access_rules stricter_of(access_rules x, const access_rules& y) {
  x.anonymous = std::min(x.anonymous, y.anonymous);
  keep_common_names(x.http_hosts, y.http_hosts);
  keep_common_names(x.http_origins, y.http_origins);
  return x;
}

}  // namespace understudy
