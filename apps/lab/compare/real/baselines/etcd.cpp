#include "apps/lab/compare/real/baselines/baselines.hpp"
#include "messages/text.hpp"
#include "runtime/json/json.hpp"
#include "runtime/net/http/message.hpp"

#include <capnp/message.h>
#include <fmt/format.h>
#include <kj/encoding.h>

#include <charconv>
#include <stdexcept>

#include "apps/lab/compare/real/baselines/etcd.capnp.h"

namespace understudy::compare {

namespace {

std::string member_url(const endpoint& address) {
  return "http://" + to_string(address);
}

/// Encodes `text` in base64, which etcd's JSON gateway requires for keys and values.
std::string to_base64(std::string_view text) {
  return kj::encodeBase64(data_of(text)).cStr();
}

/// Returns the etcd key prefix for the write IDs of a record. Each write ID is a separate etcd key
/// under the prefix.
std::string write_ids_prefix(std::string_view key) {
  return std::string{"mark/"} + kj::encodeHex(data_of(key)).cStr() + "/";
}

std::string put_operation(std::string_view key, std::string_view value) {
  return fmt::format(R"({{"request_put":{{"key":"{}","value":"{}"}}}})", to_base64(key),
                     to_base64(value));
}

/// Returns a range request for all keys under `prefix`, which must end with '/'. The range ends at
/// '0', the ASCII character after '/'.
std::string range_operation(std::string prefix) {
  const auto from = to_base64(prefix);
  prefix.back() = '0';
  return fmt::format(R"({{"request_range":{{"key":"{}","range_end":"{}","keys_only":true}}}})",
                     from, to_base64(prefix));
}

std::string get_operation(std::string_view key) {
  return fmt::format(R"({{"request_range":{{"key":"{}"}}}})", to_base64(key));
}

void add_write_id(message::EtcdTransaction::Pair::Reader pair, write_id_set& to) {
  const auto key = kj::decodeBase64(pair.getKey());
  const auto text = text_of(key.asPtr());
  if (!text.starts_with("mark/")) return;
  const auto number = text.substr(text.rfind('/') + 1);
  std::uint64_t write_id = 0;
  if (std::from_chars(number.begin(), number.end(), write_id).ec != std::errc{})
    throw std::runtime_error{"etcd has a key that no client wrote: " + std::string{text}};
  for (std::uint64_t i = 0; i < pair.getVersion(); ++i) to.add(write_id);
}

/// Parses an HTTP response of etcd's JSON gateway into `reply`. Returns false if the response is
/// incomplete, is an error, or has invalid JSON.
template <class Reply>
bool parse_gateway_reply(const std::string& raw, Reply reply) {
  const auto response = read_response(raw);
  return response && response->status == 200 &&
         from_json(response->body, capnp::toDynamic(reply), unknown_fields::skip);
}

/// The etcd baseline. A write is one transaction that reads the record's write IDs and then puts
/// the record and the new write ID.
class etcd final : public system_under_test {
 public:
  etcd(std::string program, bool track_writes)
      : program_(std::move(program)), track_writes_(track_writes) {}

  void configure(const std::string&, const std::vector<node_layout>& nodes) override {
    nodes_ = nodes;
  }

  std::vector<program> programs(std::size_t node) const override {
    const auto& self = nodes_[node];
    std::string initial_cluster;
    for (const auto& each : nodes_)
      initial_cluster +=
          (initial_cluster.empty() ? "" : ",") + each.name + "=" + member_url(each.peer_address);
    return {
        {program_,
         {"etcd", "--name", self.name, "--data-dir", self.data_directory, "--log-level", "error",
          "--listen-client-urls", member_url(self.client_address), "--advertise-client-urls",
          member_url(self.client_address), "--listen-peer-urls", member_url(self.peer_address),
          "--initial-advertise-peer-urls", member_url(self.peer_address), "--initial-cluster",
          initial_cluster, "--initial-cluster-token", "compare"}}};
  }

  tcp_request encode_request(std::size_t node, const tracked_request& request) const override {
    std::string operations;
    if (track_writes_) operations += range_operation(write_ids_prefix(request.key)) + ",";
    if (request.write_id == 0)
      operations += get_operation("record/" + request.key);
    else
      operations += put_operation("record/" + request.key, text_of(request.body.asBytes()));
    if (track_writes_ && request.write_id != 0)
      operations +=
          "," + put_operation(write_ids_prefix(request.key) + std::to_string(request.write_id), "");
    return http_over_tcp(nodes_[node].client_address,
                         {"POST", "/v3/kv/txn", R"({"success":[)" + operations + "]}"});
  }

  /// An error response counts as an unknown outcome, because etcd may already have proposed the
  /// write.
  node_reply decode_reply(const tcp_client::tcp_response& raw) const override {
    using kind = node_reply::kind;
    if (!raw) return {raw.error().code == errc::unreachable ? kind::rejected : kind::unknown};
    capnp::MallocMessageBuilder memory;
    auto reply = memory.initRoot<message::EtcdTransaction>();
    if (!parse_gateway_reply(*raw, reply)) return {kind::unknown};
    node_reply result{kind::done, {}, true};
    for (const auto each : reply.asReader().getResponses())
      for (const auto pair : each.getRange().getKvs()) add_write_id(pair, result.write_ids);
    return result;
  }

  tcp_request status_request(std::size_t node) const override {
    return http_over_tcp(nodes_[node].client_address, {"POST", "/v3/maintenance/status", "{}"});
  }

  std::optional<role_report> decode_status(std::size_t node,
                                           const std::string& raw) const override {
    capnp::MallocMessageBuilder memory;
    auto status = memory.initRoot<message::EtcdStatus>();
    if (!parse_gateway_reply(raw, status) || status.getLeader() == 0) return std::nullopt;
    const auto header = status.asReader().getHeader();
    if (status.getLeader() != header.getMemberId()) return role_report{"follower", {}, 0};
    return role_report{"leader", node, header.getRaftTerm()};
  }

  tcp_request counters_request(std::size_t node) const override {
    return http_over_tcp(nodes_[node].client_address, {"GET", "/metrics", ""});
  }
  counter_names counters() const override {
    return {{"etcd_network_peer_sent_bytes_total"},
            {"etcd_disk_wal_fsync_duration_seconds_count",
             "etcd_disk_backend_commit_duration_seconds_count"}};
  }

 private:
  std::string program_;
  bool track_writes_;
  std::vector<node_layout> nodes_;
};

}  // namespace

std::unique_ptr<system_under_test> make_etcd(const std::string& program, const combination&,
                                             bool track_writes) {
  return std::make_unique<etcd>(program, track_writes);
}

}  // namespace understudy::compare
