// The constructor does all the work: it creates every record of the zone, and groups the records
// into *sets* by name and type. A *fixed* set, such as the NS records, has one order. A *weighted*
// set lists the backends of a service, and has several orders (rotation.hpp). look_up() only finds
// a set and picks the next order.

#include "actors/failover/active_active/dns/answer_table.hpp"

#include "actors/failover/active_active/dns/rotation.hpp"
#include "runtime/core/ensure.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <set>

namespace understudy::dns {

namespace {

/// Returns the type and the data of the record for an IPv4 or IPv6 `address`.
std::string address_data(const std::string& address) {
  return (address.find(':') == std::string::npos ? "A " : "AAAA ") + address;
}

bool is_at_or_below(const ldns_rdf* name, const ldns_rdf* ancestor) {
  return ldns_dname_compare(name, ancestor) == 0 || ldns_dname_is_subdomain(name, ancestor);
}

}  // namespace

answer_table::answer_table(const zone& config, const std::vector<bool>& healthy,
                           std::uint32_t serial) {
  ensure(healthy.size() == config.backends.size(), healthy.size(), config.backends.size());
  const auto ttl_s = config.static_ttl_s;

  // The SOA record names the first name server. Its numbers after the serial are the refresh, retry
  // and expiry times for secondary name servers, in seconds.
  const auto primary = config.name_servers.empty() ? "ns" : config.name_servers[0].name;
  const auto soa =
      fmt::format("SOA {}. hostmaster.{}. {} 3600 600 86400 {}", absolute_name(config, primary),
                  config.name, serial, config.negative_ttl_s);
  add_fixed(parse(config.name, ttl_s, soa));

  // These two records appear in responses, but under no name of their own.
  negative_soa_ = parse(config.name, std::min(ttl_s, config.negative_ttl_s), soa);
  any_answer_ = parse(config.name, ttl_s, R"(HINFO "RFC8482" "")");

  // Each name server has an NS record, which brings its address along as glue.
  for (const auto& server : config.name_servers) {
    const auto host = absolute_name(config, server.name);
    const auto* glue = parse(host, ttl_s, address_data(server.address));
    add_fixed(glue);
    add_fixed(parse(config.name, ttl_s, "NS " + host + "."), glue);
  }

  // Compute the orders of the weighted sets now, so that a query only has to pick one.
  add_backends(config, healthy);
  for (auto& [name, types] : names_)
    for (auto& [type, set] : types)
      if (set.orders.empty()) set.orders = make_rotations(set.weights, config.answers_max);
}

void answer_table::add_backends(const zone& config, const std::vector<bool>& healthy) {
  // Find the names that have a healthy backend. For the others, the policy all_down applies.
  std::set<std::string> live_names;
  for (std::size_t i = 0; i < healthy.size(); ++i) {
    const auto service = absolute_name(config, config.backends[i].service);
    if (healthy[i]) live_names.insert({service, config.backends[i].srv + "." + service});
  }

  // A backend's own name always resolves. The names of its service list it only as its health
  // allows.
  for (std::size_t i = 0; i < healthy.size(); ++i) {
    const auto& each = config.backends[i];
    const auto serve = [&](const std::string& name, const std::string& data, const ldns_rr* extra) {
      const auto* record = parse(name, config.ttl_s, data);
      const bool is_all_down = !live_names.contains(name);
      if (is_all_down && config.all_down == all_down_policy::servfail)
        set_of(record).servfail = true;
      else if (is_all_down || healthy[i])
        add_weighted(record, extra, each.weight);
    };
    const auto host = absolute_name(config, each.name);
    const auto service = absolute_name(config, each.service);
    const auto* address = parse(host, config.static_ttl_s, address_data(each.address));
    add_fixed(address);
    serve(service, address_data(each.address), nullptr);
    if (!each.srv.empty())
      serve(each.srv + "." + service, fmt::format("SRV 0 {} {} {}.", each.weight, each.port, host),
            address);
  }
}

/// Returns the record whose type and data are `data`, in the syntax of a zone file.
const ldns_rr* answer_table::parse(const std::string& name, std::uint32_t ttl_s,
                                   const std::string& data) {
  const auto text = fmt::format("{}. {} IN {}", name, ttl_s, data);
  ldns_rr* record = nullptr;
  const auto status = ldns_rr_new_frm_str(&record, text.c_str(), 0, nullptr, nullptr);
  ensure(status == LDNS_STATUS_OK, text, ldns_get_errorstr_by_id(status));
  // If the record exists already, emplace() frees the new copy.
  return records_.emplace(text, record_ptr{record, &ldns_rr_free}).first->second.get();
}

/// Returns the set for the name and the type of `record`, and creates it if it is missing.
answer_table::record_set& answer_table::set_of(const ldns_rr* record) {
  return names_[ldns_rr_owner(record)][ldns_rr_get_type(record)];
}

/// Appends a record to a set that is always answered in the same order.
void answer_table::add_fixed(const ldns_rr* record, const ldns_rr* additional) {
  auto& set = set_of(record);
  set.orders.resize(1);
  set.orders[0].push_back(set.entries.size());
  set.entries.push_back({record, additional});
}

/// Adds a record to a set that rotates. Backends on several ports of one machine have the same
/// address record, which a set may hold only once (RFC 2181, 5), so their weights are added up.
void answer_table::add_weighted(const ldns_rr* record, const ldns_rr* additional,
                                std::uint16_t weight) {
  auto& set = set_of(record);
  auto it = std::ranges::find(set.entries, record, &entry::record);
  if (it == set.entries.end()) it = set.entries.insert(it, {record, additional});

  // The sum saturates at the largest weight that the set can hold.
  set.weights.resize(set.entries.size());
  auto& sum = set.weights[static_cast<std::size_t>(it - set.entries.begin())];
  constexpr int weight_max = 65535;
  sum = static_cast<std::uint16_t>(std::min(sum + weight, weight_max));
}

lookup_result answer_table::look_up(const ldns_rdf* name, ldns_rr_type type,
                                    std::uint32_t& rotation) const {
  // The owner of the SOA record is the zone itself. This server answers for nothing outside it.
  if (!is_at_or_below(name, ldns_rr_owner(negative_soa_))) return {rcode::refused};

  // A name that has descendants exists even without records (RFC 8020).
  const auto next = names_.lower_bound(name);
  if (next == names_.end() || !is_at_or_below(next->first, name))
    return {.code = rcode::name_error, .authority = negative_soa_};

  // The name exists. If it has no record of this type, the answer is empty (NODATA).
  if (type == LDNS_RR_TYPE_ANY) return {.answers = {any_answer_}};
  if (ldns_dname_compare(next->first, name) != 0 || !next->second.contains(type))
    return {.authority = negative_soa_};
  const auto& set = next->second.at(type);
  if (set.servfail) return {rcode::server_failure};

  // A set with one order does not advance the rotation, so it cannot skew that of the other sets.
  std::size_t order = 0;
  if (set.orders.size() != 1) {
    order = rotation % set.orders.size();
    ++rotation;
  }
  lookup_result found;
  for (const auto i : set.orders[order]) {
    found.answers.push_back(set.entries[i].record);
    if (set.entries[i].additional) found.additionals.push_back(set.entries[i].additional);
  }
  return found;
}

}  // namespace understudy::dns
