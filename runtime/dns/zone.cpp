#include "runtime/dns/zone.hpp"

#include <algorithm>

namespace understudy::dns {

namespace {

bool is_valid_label(std::string_view label) {
  auto allowed = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '-' || c == '_';
  };
  return !label.empty() && label.size() <= 63 && std::all_of(label.begin(), label.end(), allowed);
}

}  // namespace

std::map<std::string, std::vector<std::size_t>> balanced_names(const zone& z) {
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
  for (const auto& [srv, service] : service_of_srv)
    if (names[srv] == names[service]) names.erase(srv);
  return names;
}

bool is_valid_name(std::string_view name) {
  if (name.size() > 253) return false;
  for (;;) {
    const auto dot = name.find('.');
    if (!is_valid_label(name.substr(0, dot))) return false;
    if (dot == std::string_view::npos) return true;
    name.remove_prefix(dot + 1);
  }
}

}  // namespace understudy::dns
