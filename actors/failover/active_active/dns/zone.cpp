#include "actors/failover/active_active/dns/zone.hpp"

#include "runtime/core/strings.hpp"

namespace understudy::dns {

namespace {

constexpr std::size_t label_length_max = 63;
constexpr std::size_t name_length_max = 253;

bool is_valid_label(std::string_view label) {
  return label.size() <= label_length_max && is_plain_name(label, "-_");
}

}  // namespace

std::map<std::string, std::vector<std::size_t>> balanced_names(const zone& z) {
  // List each backend under the name of its service, and under its SRV name if it has one.
  std::map<std::string, std::vector<std::size_t>> names;
  std::map<std::string, std::string> service_of_srv;
  for (std::size_t i = 0; i < z.backends.size(); ++i) {
    const auto service = absolute_name(z, z.backends[i].service);
    names[service].push_back(i);
    if (z.backends[i].srv.empty()) continue;
    const auto srv = z.backends[i].srv + "." + service;
    names[srv].push_back(i);
    service_of_srv[srv] = service;
  }

  // An SRV name with the same backends as its service would only repeat that name's health.
  for (const auto& [srv, service] : service_of_srv)
    if (names[srv] == names[service]) names.erase(srv);
  return names;
}

bool is_valid_name(std::string_view name) {
  if (name.size() > name_length_max) return false;

  // Check one label after the other. A leading, trailing or double dot yields an empty label.
  for (;;) {
    const auto dot = name.find('.');
    if (!is_valid_label(name.substr(0, dot))) return false;
    if (dot == std::string_view::npos) return true;
    name.remove_prefix(dot + 1);
  }
}

}  // namespace understudy::dns
