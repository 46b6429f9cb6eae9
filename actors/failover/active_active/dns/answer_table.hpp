#pragma once
/// The records of a DNS zone, for one set of healthy backends. A table is immutable, and any number
/// of threads may read it.

#include "actors/failover/active_active/dns/ldns.hpp"
#include "actors/failover/active_active/dns/zone.hpp"

#include <atomic>
#include <map>
#include <memory>

namespace understudy::dns {

enum class rcode : std::uint8_t {
  no_error = 0,
  form_error = 1,
  server_failure = 2,
  name_error = 3,
  not_implemented = 4,
  refused = 5,
  bad_version = 16,
};

/// The contents of a response. The records belong to the table.
struct lookup_result {
  rcode code = rcode::no_error;
  std::vector<const ldns_rr*> answers = {};
  std::vector<const ldns_rr*> additionals = {};
  const ldns_rr* authority = nullptr;  ///< The SOA record of a negative answer (RFC 2308).
  bool truncated = false;
};

class answer_table {
 public:
  /// `healthy[i]` is the health of `config.backends[i]`, and `serial` is the serial number of the
  /// SOA record. The names and addresses in `config` must be valid.
  answer_table(const zone& config, const std::vector<bool>& healthy, std::uint32_t serial);

  /// Answers a question of class IN. The counter `rotation` selects the order of the backends, and
  /// is incremented if the answer has several possible orders.
  lookup_result look_up(const ldns_rdf* name, ldns_rr_type type, std::uint32_t& rotation) const;

 private:
  using domain_name = const ldns_rdf*;
  using record_ptr = std::unique_ptr<ldns_rr, decltype(&ldns_rr_free)>;
  struct entry {
    const ldns_rr* record;
    const ldns_rr* additional;  ///< The address of the host that an NS or SRV record names.
  };
  /// The records of one name and type.
  struct record_set {
    std::vector<entry> entries;
    std::vector<std::uint16_t> weights;            ///< Empty if the order is fixed.
    std::vector<std::vector<std::size_t>> orders;  ///< Indexes into `entries`.
    bool servfail = false;
  };
  /// Ignores case, and sorts each name directly before its descendants (RFC 4034, 6.1).
  struct canonical_order {
    bool operator()(domain_name a, domain_name b) const { return ldns_dname_compare(a, b) < 0; }
  };

  const ldns_rr* parse(const std::string& name, std::uint32_t ttl_s, const std::string& data);
  record_set& set_of(const ldns_rr* record);
  void add_fixed(const ldns_rr* record, const ldns_rr* additional = nullptr);
  void add_weighted(const ldns_rr* record, const ldns_rr* additional, std::uint16_t weight);
  void add_backends(const zone& config, const std::vector<bool>& healthy);

  /// Owns each record, under its text. Equal records therefore have the same address.
  std::map<std::string, record_ptr> records_;
  std::map<domain_name, std::map<ldns_rr_type, record_set>, canonical_order> names_;
  const ldns_rr* negative_soa_;
  const ldns_rr* any_answer_;  ///< The minimal answer of RFC 8482.
};

/// Publishes the current table to the responder threads. Null until the first table exists.
using answer_table_holder = std::atomic<std::shared_ptr<const answer_table>>;

}  // namespace understudy::dns
