#include "runtime/dns/answer_table.hpp"

#include "runtime/core/ensure.hpp"
#include "runtime/dns/rotation.hpp"

#include <algorithm>
#include <map>

namespace understudy::dns {

namespace {

record_type address_type(const std::string& address) {
  return address.find(':') == std::string::npos ? record_type::a : record_type::aaaa;
}

std::string address_record(const std::string& name, std::uint32_t ttl, const std::string& address) {
  return name + ". " + std::to_string(ttl) + " IN " +
         (address_type(address) == record_type::a ? "A " : "AAAA ") + address;
}

}  // namespace

const answer_table::answer_set* answer_table::name_entry::find(record_type type) const {
  for (const auto& each : types)
    if (each.type == type) return &each;
  return nullptr;
}

bool answer_table::is_in_zone(std::string_view wire_name) const {
  for (std::size_t offset = 0; wire_name.size() - offset >= zone_.size();) {
    if (wire_name.size() - offset == zone_.size()) return wire_name.substr(offset) == zone_;
    offset += static_cast<unsigned char>(wire_name[offset]) + std::size_t{1};
    if (offset > wire_name.size()) return false;
  }
  return false;
}

class table_builder {
 public:
  table_builder(const zone& config, const std::vector<bool>& healthy, std::uint32_t serial)
      : zone_(config),
        healthy_(healthy),
        serial_(serial),
        table_(std::make_shared<answer_table>()) {}

  std::shared_ptr<const answer_table> build();

 private:
  using backend_group = std::vector<std::size_t>;  ///< Indexes into zone::backends.

  void add_apex();
  void add_backend_names();
  void add_services();
  void add_addresses(const std::string& service, const backend_group& backends, record_type type);
  void add_srv(const std::string& name, const backend_group& backends);
  void add_missing_parents();
  void add_any();
  void add(const std::string& name, record_type type, record_texts records);
  answer_table::name_entry& entry_for(const std::string& name) {
    return table_->names_[encode_name(name)];
  }

  struct selection {
    backend_group backends;
    bool servfail = false;
  };
  selection select_backends(const backend_group& backends) const;
  std::string soa(std::uint32_t ttl) const;

  const zone& zone_;
  const std::vector<bool>& healthy_;
  std::uint32_t serial_;
  std::shared_ptr<answer_table> table_;
};

std::shared_ptr<const answer_table> table_builder::build() {
  ensure(healthy_.size() == zone_.backends.size(), healthy_.size(), zone_.backends.size());
  table_->zone_ = encode_name(zone_.name);
  table_->negative_answer_ =
      encode_authority(soa(std::min(zone_.static_ttl_s, zone_.negative_ttl_s)));
  add_apex();
  add_backend_names();
  add_services();
  add_missing_parents();
  add_any();
  return table_;
}

std::string table_builder::soa(std::uint32_t ttl) const {
  const auto first = zone_.name_servers.empty() ? std::string{"ns"} : zone_.name_servers[0].name;
  return zone_.name + ". " + std::to_string(ttl) + " IN SOA " + absolute_name(zone_, first) +
         ". hostmaster." + zone_.name + ". " + std::to_string(serial_) + " 3600 600 86400 " +
         std::to_string(zone_.negative_ttl_s);
}

void table_builder::add(const std::string& name, record_type type, record_texts records) {
  entry_for(name).types.push_back({type, false, {encode_sections(name, records)}});
}

void table_builder::add_apex() {
  add(zone_.name, record_type::soa, {{soa(zone_.static_ttl_s)}, {}, {}});
  record_texts servers;
  for (const auto& server : zone_.name_servers) {
    const auto name = absolute_name(zone_, server.name);
    servers.answers.push_back(zone_.name + ". " + std::to_string(zone_.static_ttl_s) + " IN NS " +
                              name + ".");
    auto glue = address_record(name, zone_.static_ttl_s, server.address);
    servers.additionals.push_back(glue);
    add(name, address_type(server.address), {{glue}, {}, {}});
  }
  if (!servers.answers.empty()) add(zone_.name, record_type::ns, std::move(servers));
}

void table_builder::add_backend_names() {
  for (const auto& each : zone_.backends) {
    const auto name = absolute_name(zone_, each.name);
    add(name, address_type(each.address),
        {{address_record(name, zone_.static_ttl_s, each.address)}, {}, {}});
  }
}

void table_builder::add_services() {
  std::map<std::string, backend_group> services;
  std::map<std::string, backend_group> srvs;
  for (std::size_t i = 0; i < zone_.backends.size(); ++i) {
    const auto& each = zone_.backends[i];
    const auto service = absolute_name(zone_, each.service);
    services[service].push_back(i);
    if (!each.srv.empty()) srvs[each.srv + "." + service].push_back(i);
  }
  for (const auto& [name, backends] : services) {
    add_addresses(name, backends, record_type::a);
    add_addresses(name, backends, record_type::aaaa);
  }
  for (const auto& [name, backends] : srvs) add_srv(name, backends);
}

// Returns the healthy backends. If no backend is healthy, applies the zone's all_down policy.
table_builder::selection table_builder::select_backends(const backend_group& backends) const {
  selection found;
  for (auto i : backends)
    if (healthy_[i]) found.backends.push_back(i);
  if (!found.backends.empty()) return found;
  if (zone_.all_down == all_down_policy::answer_all) return {backends, false};
  return {{}, true};
}

void table_builder::add_addresses(const std::string& service, const backend_group& backends,
                                  record_type type) {
  auto is_of_type = [&](std::size_t i) { return address_type(zone_.backends[i].address) == type; };
  if (std::none_of(backends.begin(), backends.end(), is_of_type)) return;
  auto found = select_backends(backends);
  std::erase_if(found.backends, [&](std::size_t i) { return !is_of_type(i); });
  answer_table::answer_set answers{type, found.servfail, {}};
  std::vector<std::uint16_t> weights;
  // Backends on several ports of one machine share one record (RFC 2181, 5), and add their weights.
  std::vector<std::string> addresses;
  for (auto i : found.backends) {
    const auto& each = zone_.backends[i];
    const auto at =
        static_cast<std::size_t>(std::ranges::find(addresses, each.address) - addresses.begin());
    if (at == addresses.size()) {
      addresses.push_back(each.address);
      weights.push_back(0);
    }
    weights[at] = static_cast<std::uint16_t>(std::min(weights[at] + each.weight, 65535));
  }
  for (const auto& order : make_rotations(weights, zone_.answers_max)) {
    record_texts records;
    for (auto i : order)
      records.answers.push_back(address_record(service, zone_.ttl_s, addresses[i]));
    answers.rotations.push_back(encode_sections(service, records));
  }
  if (answers.servfail || !answers.rotations.empty())
    entry_for(service).types.push_back(std::move(answers));
}

void table_builder::add_srv(const std::string& name, const backend_group& backends) {
  const auto found = select_backends(backends);
  answer_table::answer_set answers{record_type::srv, found.servfail, {}};
  std::vector<std::uint16_t> weights;
  for (auto i : found.backends) weights.push_back(zone_.backends[i].weight);
  for (const auto& order : make_rotations(weights, zone_.answers_max)) {
    record_texts records;
    for (auto i : order) {
      const auto& each = zone_.backends[found.backends[i]];
      const auto host = absolute_name(zone_, each.name);
      records.answers.push_back(name + ". " + std::to_string(zone_.ttl_s) + " IN SRV 0 " +
                                std::to_string(each.weight) + " " + std::to_string(each.port) +
                                " " + host + ".");
      records.additionals.push_back(address_record(host, zone_.static_ttl_s, each.address));
    }
    answers.rotations.push_back(encode_sections(name, records));
  }
  entry_for(name).types.push_back(std::move(answers));
}

// Adds the empty non-terminals: a name that has descendants exists even without records (RFC 8020).
void table_builder::add_missing_parents() {
  std::vector<std::string> names;
  for (const auto& [name, unused] : table_->names_) names.push_back(name);
  for (std::string_view name : names)
    while (name.size() > table_->zone_.size()) {
      table_->names_.try_emplace(std::string{name});
      name.remove_prefix(static_cast<unsigned char>(name[0]) + std::size_t{1});
    }
}

// Adds a minimal HINFO answer for ANY queries (RFC 8482). The record's only compression pointer
// refers to the name in the question, so all names share one encoding.
void table_builder::add_any() {
  const auto texts = record_texts{
      {zone_.name + ". " + std::to_string(zone_.static_ttl_s) + " IN HINFO \"RFC8482\" \"\""},
      {},
      {}};
  const auto record = encode_sections(zone_.name, texts);
  for (auto& [name, entry] : table_->names_)
    entry.types.push_back({record_type::any, false, {record}});
}

std::shared_ptr<const answer_table> answer_table::build(const zone& config,
                                                        const std::vector<bool>& healthy,
                                                        std::uint32_t serial) {
  return table_builder{config, healthy, serial}.build();
}

}  // namespace understudy::dns
