#include "apps/lab/compare/real/baselines/baselines.hpp"
#include "apps/lab/compare/real/baselines/resp.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <filesystem>
#include <fstream>
#include <stdexcept>

namespace understudy::compare {

namespace {

/// The timeout of the Redis WAIT command. The value exceeds the request timeout of any client.
constexpr const char* wait_ms = "60000";

template <class Number>
Number parse_number(std::string_view text) {
  Number value = 0;
  (void)std::from_chars(text.begin(), text.end(), value);
  return value;
}

void write_file(const std::string& path, const std::string& text) {
  std::ofstream out{path};
  out << text;
  if (!out.flush()) throw std::runtime_error{path + " cannot be written"};
}

/// The Redis baseline, with one Redis server and one Sentinel per node. A write is one MULTI
/// transaction that reads the record's write IDs, sets the record and appends the new write ID.
class redis final : public system_under_test {
 public:
  redis(std::string program, bool use_wait, bool track_writes)
      : program_(std::move(program)), use_wait_(use_wait), track_writes_(track_writes) {}

  void configure(const std::string&, const std::vector<node_layout>& nodes) override {
    nodes_ = nodes;
    for (const auto& each : nodes) {
      std::filesystem::create_directory(each.data_directory);
      write_file(each.data_directory + "/server.conf",
                 common_settings(each, each.client_address) + server_settings(each));
      write_file(each.data_directory + "/sentinel.conf",
                 common_settings(each, each.peer_address) + sentinel_settings());
    }
  }

  std::vector<program> programs(std::size_t node) const override {
    const auto& data = nodes_[node].data_directory;
    return {{program_, {"redis-server", data + "/server.conf"}},
            {program_, {"redis-sentinel", data + "/sentinel.conf", "--sentinel"}}};
  }

  /// A Redis replica rejects writes but serves reads. The transaction includes ROLE, so that
  /// decode_reply() can also treat a read from a replica as rejected.
  tcp_request encode_request(std::size_t node, const tracked_request& request) const override {
    const auto write_ids_list = "mark/" + request.key, record = "record/" + request.key;
    auto text = resp_command({"MULTI"}) + resp_command({"ROLE"});
    if (track_writes_) text += resp_command({"LRANGE", write_ids_list, "0", "-1"});
    if (request.write_id == 0) {
      text += resp_command({"GET", record});
    } else {
      const auto body = request.body.asChars();
      text += resp_command({"SET", record, {body.begin(), body.size()}});
      if (track_writes_)
        text += resp_command({"RPUSH", write_ids_list, std::to_string(request.write_id)});
    }
    text += resp_command({"EXEC"});
    if (use_wait_ && request.write_id != 0) text += resp_command({"WAIT", "1", wait_ms});
    return {nodes_[node].client_address, text + resp_command({"QUIT"})};
  }

  node_reply decode_reply(const tcp_client::tcp_response& response) const override {
    using kind = node_reply::kind;
    if (!response)
      return {response.error().code == errc::unreachable ? kind::rejected : kind::unknown};
    const auto replies = parse_resp(*response);
    const auto exec_reply = std::ranges::find(replies, resp_reply::kind::array, &resp_reply::type);
    // Redis aborts the whole transaction if Redis rejects a queued command.
    if (exec_reply == replies.end())
      return {std::ranges::any_of(replies, &resp_reply::is_error) ? kind::rejected : kind::unknown};
    const auto& results = exec_reply->items;
    if (results.size() < 2 || results[0].items.empty()) return {kind::unknown};
    if (results[0].items[0].text != "master") return {kind::rejected};
    // The reply after EXEC is either the number of replicas that acknowledged WAIT, or the OK of
    // QUIT.
    if (use_wait_ && (exec_reply + 1 == replies.end() || exec_reply[1].text == "0"))
      return {kind::unknown};
    node_reply result{kind::done, {}, true};
    if (track_writes_)
      for (const auto& each : results[1].items)
        result.write_ids.add(parse_number<std::uint64_t>(each.text));
    return result;
  }

  tcp_request status_request(std::size_t node) const override {
    return {nodes_[node].peer_address, resp_command({"SENTINEL", "MASTER", "compare"}), true};
  }

  /// A Sentinel counts as ready once the Sentinel has discovered all other Sentinels and all
  /// replicas.
  std::optional<role_report> decode_status(std::size_t node,
                                           const std::string& response) const override {
    const auto replies = parse_resp(response);
    if (replies.empty()) return std::nullopt;
    const auto field = [&items = replies.front().items](std::string_view name) {
      for (std::size_t i = 0; i + 1 < items.size(); i += 2)
        if (items[i].text == name) return items[i + 1].text;
      return std::string{};
    };
    const auto others = std::to_string(nodes_.size() - 1);
    if (field("num-slaves") != others || field("num-other-sentinels") != others)
      return std::nullopt;
    const endpoint leader_address{field("ip"), parse_number<std::uint16_t>(field("port"))};
    const auto it = std::ranges::find(nodes_, leader_address, &node_layout::client_address);
    if (it == nodes_.end()) return std::nullopt;
    const auto leader = static_cast<std::size_t>(it - nodes_.begin());
    return role_report{leader == node ? "leader" : "follower", leader,
                       parse_number<std::uint64_t>(field("config-epoch"))};
  }

  tcp_request counters_request(std::size_t node) const override {
    return {nodes_[node].client_address, resp_command({"INFO"}) + resp_command({"QUIT"})};
  }
  counter_names counters() const override { return {{"total_net_repl_output_bytes"}, {}}; }

 private:
  static std::string common_settings(const node_layout& node, const endpoint& address) {
    return fmt::format("port {}\nbind {}\nprotected-mode no\ndir {}\nloglevel warning\n",
                       address.port, address.host, node.data_directory);
  }

  std::string server_settings(const node_layout& node) const {
    const auto& first = nodes_.front();
    return fmt::format(
        "save \"\"\nappendonly yes\nappendfsync {}\nmin-replicas-to-write 1\n"
        "min-replicas-max-lag 10\n{}",
        use_wait_ ? "always" : "everysec",
        node.name == first.name ? ""
                                : fmt::format("replicaof {} {}\n", first.client_address.host,
                                              first.client_address.port));
  }

  /// Returns the Sentinel configuration, which names only the initial master. Sentinel discovers
  /// the replicas through the master, some seconds after the replicas have synchronized. The master
  /// rejects writes until a replica has synchronized.
  std::string sentinel_settings() const {
    const auto& first = nodes_.front().client_address;
    return fmt::format(
        "sentinel monitor compare {} {} {}\nsentinel down-after-milliseconds compare 1000\n"
        "sentinel failover-timeout compare 5000\n",
        first.host, first.port, nodes_.size() / 2 + 1);
  }

  std::string program_;
  bool use_wait_;
  bool track_writes_;
  std::vector<node_layout> nodes_;
};

}  // namespace

std::unique_ptr<system_under_test> make_redis(const std::string& program, const combination& combo,
                                              bool track_writes) {
  return std::make_unique<redis>(program, combo.acknowledge != acknowledgement::async,
                                 track_writes);
}

}  // namespace understudy::compare
