#include "actors/app/admin/json.hpp"
#include "actors/compare/real/peers/peers.hpp"
#include "runtime/http/message.hpp"

#include <capnp/message.h>
#include <fmt/format.h>
#include <kj/encoding.h>

#include <charconv>
#include <stdexcept>

#include "actors/compare/real/peers/etcd.capnp.h"

namespace us::compare {

namespace {

std::string member_url(const endpoint& where) {
  return "http://" + to_string(where);
}

kj::ArrayPtr<const kj::byte> as_bytes(std::string_view text) {
  return {reinterpret_cast<const kj::byte*>(text.data()), text.size()};
}

/// As the gateway takes keys and values.
std::string in_base64(std::string_view text) {
  return kj::encodeBase64(as_bytes(text)).cStr();
}

/// Each mark of a record is a key of its own below this.
std::string marks_of(std::string_view key) {
  return std::string{"mark/"} + kj::encodeHex(as_bytes(key)).cStr() + "/";
}

std::string put_step(std::string_view key, std::string_view value) {
  return fmt::format(R"({{"request_put":{{"key":"{}","value":"{}"}}}})", in_base64(key),
                     in_base64(value));
}

/// Of the marks; '0' is the character behind '/'.
std::string marks_step(std::string below) {
  const auto from = in_base64(below);
  below.back() = '0';
  return fmt::format(R"({{"request_range":{{"key":"{}","range_end":"{}","keys_only":true}}}})",
                     from, in_base64(below));
}

std::string get_step(std::string_view key) {
  return fmt::format(R"({{"request_range":{{"key":"{}"}}}})", in_base64(key));
}

void add_mark(message::EtcdTransaction::Pair::Reader pair, mark_set& to) {
  const auto key = kj::decodeBase64(pair.getKey());
  const std::string_view text{reinterpret_cast<const char*>(key.begin()), key.size()};
  if (!text.starts_with("mark/")) return;
  const auto number = text.substr(text.rfind('/') + 1);
  std::uint64_t mark = 0;
  if (std::from_chars(number.begin(), number.end(), mark).ec != std::errc{})
    throw std::runtime_error{"etcd has a key that no client wrote: " + std::string{text}};
  for (std::uint64_t i = 0; i < pair.getVersion(); ++i) to.add(mark);
}

/// What the gateway's answer says; false: it is none.
template <class Reply>
bool read_gateway(const std::string& came, Reply reply) {
  const auto response = read_response(came);
  return response && response->status == 200 &&
         from_json(response->body, capnp::toDynamic(reply), unknown_fields::skip);
}

/// A write is one transaction: it reads the record's marks, and puts its own and the record.
class etcd final : public system_under_test {
 public:
  etcd(std::string program, bool marks) : program_(std::move(program)), marks_(marks) {}

  void configure(const std::string&, const std::vector<node_place>& nodes) override {
    nodes_ = nodes;
  }

  std::vector<program> programs(std::size_t node) const override {
    const auto& own = nodes_[node];
    std::string all;
    for (const auto& each : nodes_)
      all += (all.empty() ? "" : ",") + each.name + "=" + member_url(each.links);
    return {{program_,
             {"etcd", "--name", own.name, "--data-dir", own.data, "--log-level", "error",
              "--listen-client-urls", member_url(own.clients), "--advertise-client-urls",
              member_url(own.clients), "--listen-peer-urls", member_url(own.links),
              "--initial-advertise-peer-urls", member_url(own.links), "--initial-cluster", all,
              "--initial-cluster-token", "compare"}}};
  }

  question ask(std::size_t node, const marked_request& what) const override {
    std::string steps;
    if (marks_) steps += marks_step(marks_of(what.key)) + ",";
    if (what.mark == 0)
      steps += get_step("record/" + what.key);
    else
      steps += put_step("record/" + what.key, bytes_of(what.body.asBytes()));
    if (marks_ && what.mark != 0)
      steps += "," + put_step(marks_of(what.key) + std::to_string(what.mark), "");
    return post(node, "/v3/kv/txn", R"({"success":[)" + steps + "]}");
  }

  /// An error may come after the write was proposed.
  node_reply decode_reply(const exchange_loop::tcp_response& came) const override {
    using kind = node_reply::kind;
    if (!came) return {came.error().code == errc::unreachable ? kind::rejected : kind::unknown};
    capnp::MallocMessageBuilder memory;
    auto reply = memory.initRoot<message::EtcdTransaction>();
    if (!read_gateway(*came, reply)) return {kind::unknown};
    node_reply result{kind::done, {}, true};
    for (const auto each : reply.asReader().getResponses())
      for (const auto pair : each.getRange().getKvs()) add_mark(pair, result.marks);
    return result;
  }

  question ask_standing(std::size_t node) const override {
    return post(node, "/v3/maintenance/status", "{}");
  }

  std::optional<node_standing> read_standing(std::size_t node,
                                             const std::string& came) const override {
    capnp::MallocMessageBuilder memory;
    auto status = memory.initRoot<message::EtcdStatus>();
    if (!read_gateway(came, status) || status.getLeader() == 0) return std::nullopt;
    const auto header = status.asReader().getHeader();
    if (status.getLeader() != header.getMemberId()) return node_standing{"follower", {}, 0};
    return node_standing{"leader", node, header.getRaftTerm()};
  }

  question ask_counters(std::size_t node) const override {
    const auto& where = nodes_[node].clients;
    return {where, http_text(http_request{"GET", "/metrics", ""}, to_string(where))};
  }
  counter_names counters() const override {
    return {{"etcd_network_peer_sent_bytes_total"},
            {"etcd_disk_wal_fsync_duration_seconds_count",
             "etcd_disk_backend_commit_duration_seconds_count"}};
  }

 private:
  question post(std::size_t node, const std::string& path, const std::string& body) const {
    const auto& where = nodes_[node].clients;
    return {where, http_text(http_request{"POST", path, body}, to_string(where))};
  }

  std::string program_;
  bool marks_;
  std::vector<node_place> nodes_;
};

}  // namespace

std::unique_ptr<system_under_test> make_etcd(const std::string& program, const combination&,
                                             bool marks) {
  return std::make_unique<etcd>(program, marks);
}

}  // namespace us::compare
