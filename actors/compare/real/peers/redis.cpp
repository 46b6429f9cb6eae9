#include "actors/compare/real/peers/peers.hpp"
#include "actors/compare/real/peers/resp.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <filesystem>
#include <fstream>
#include <stdexcept>

namespace us::compare {

namespace {

/// Of a write until WAIT gives up: longer than any client waits.
constexpr const char* wait_ms = "60000";

template <class Number>
Number number_in(std::string_view text) {
  Number value = 0;
  (void)std::from_chars(text.begin(), text.end(), value);
  return value;
}

void write_file(const std::string& path, const std::string& text) {
  std::ofstream out{path};
  out << text;
  if (!out.flush()) throw std::runtime_error{path + " cannot be written"};
}

/// A server and a Sentinel on each node. A write is one transaction: it reads the record's marks,
/// adds its own, and sets the record.
class redis final : public system_under_test {
 public:
  redis(std::string program, bool waits, bool marks)
      : program_(std::move(program)), waits_(waits), marks_(marks) {}

  void configure(const std::string&, const std::vector<node_place>& nodes) override {
    nodes_ = nodes;
    for (const auto& each : nodes) {
      std::filesystem::create_directory(each.data);
      write_file(each.data + "/server.conf", common(each, each.clients) + server_settings(each));
      write_file(each.data + "/sentinel.conf", common(each, each.links) + sentinel_settings());
    }
  }

  std::vector<program> programs(std::size_t node) const override {
    const auto& data = nodes_[node].data;
    return {{program_, {"redis-server", data + "/server.conf"}},
            {program_, {"redis-sentinel", data + "/sentinel.conf", "--sentinel"}}};
  }

  /// A node that follows refuses writes by itself; for reads its ROLE tells.
  question ask(std::size_t node, const marked_request& what) const override {
    const auto marks = "mark/" + what.key, record = "record/" + what.key;
    auto text = resp_command({"MULTI"}) + resp_command({"ROLE"});
    if (marks_) text += resp_command({"LRANGE", marks, "0", "-1"});
    if (what.mark == 0) {
      text += resp_command({"GET", record});
    } else {
      const auto body = what.body.asChars();
      text += resp_command({"SET", record, {body.begin(), body.size()}});
      if (marks_) text += resp_command({"RPUSH", marks, std::to_string(what.mark)});
    }
    text += resp_command({"EXEC"});
    if (waits_ && what.mark != 0) text += resp_command({"WAIT", "1", wait_ms});
    return {nodes_[node].clients, text + resp_command({"QUIT"})};
  }

  node_reply decode_reply(const exchange_loop::tcp_response& came) const override {
    using kind = node_reply::kind;
    if (!came) return {came.error().code == errc::unreachable ? kind::rejected : kind::unknown};
    const auto replies = read_resp(*came);
    const auto done = std::ranges::find(replies, resp_reply::kind::list, &resp_reply::what);
    if (done == replies.end())  // a refused command ends the transaction before it begins
      return {std::ranges::any_of(replies, &resp_reply::failed) ? kind::rejected : kind::unknown};
    const auto& results = done->items;
    if (results.size() < 2 || results[0].items.empty()) return {kind::unknown};
    if (results[0].items[0].text != "master") return {kind::rejected};
    // Behind it comes how many nodes WAIT has heard, or QUIT's OK.
    if (waits_ && (done + 1 == replies.end() || done[1].text == "0")) return {kind::unknown};
    node_reply result{kind::done, {}, true};
    if (marks_)
      for (const auto& each : results[1].items)
        result.marks.add(number_in<std::uint64_t>(each.text));
    return result;
  }

  question ask_standing(std::size_t node) const override {
    return {nodes_[node].links, resp_command({"SENTINEL", "MASTER", "compare"}), true};
  }

  /// A Sentinel is ready once it knows the two others and who replicates.
  std::optional<node_standing> read_standing(std::size_t node,
                                             const std::string& came) const override {
    const auto replies = read_resp(came);
    if (replies.empty()) return std::nullopt;
    const auto field = [&items = replies.front().items](std::string_view name) {
      for (std::size_t i = 0; i + 1 < items.size(); i += 2)
        if (items[i].text == name) return items[i + 1].text;
      return std::string{};
    };
    const auto others = std::to_string(nodes_.size() - 1);
    if (field("num-slaves") != others || field("num-other-sentinels") != others)
      return std::nullopt;
    const endpoint leads{field("ip"), number_in<std::uint16_t>(field("port"))};
    const auto at = std::ranges::find(nodes_, leads, &node_place::clients);
    if (at == nodes_.end()) return std::nullopt;
    const auto leader = static_cast<std::size_t>(at - nodes_.begin());
    return node_standing{leader == node ? "leader" : "follower", leader,
                         number_in<std::uint64_t>(field("config-epoch"))};
  }

  question ask_counters(std::size_t node) const override {
    return {nodes_[node].clients, resp_command({"INFO"}) + resp_command({"QUIT"})};
  }
  counter_names counters() const override { return {{"total_net_repl_output_bytes"}, {}}; }

 private:
  static std::string common(const node_place& node, const endpoint& at) {
    return fmt::format("port {}\nbind {}\nprotected-mode no\ndir {}\nloglevel warning\n", at.port,
                       at.host, node.data);
  }

  std::string server_settings(const node_place& node) const {
    const auto& first = nodes_.front();
    return fmt::format(
        "save \"\"\nappendonly yes\nappendfsync {}\nmin-replicas-to-write 1\n"
        "min-replicas-max-lag 10\n{}",
        waits_ ? "always" : "everysec",
        node.name == first.name
            ? ""
            : fmt::format("replicaof {} {}\n", first.clients.host, first.clients.port));
  }

  /// It is not told who replicates: it hears that from the first node, seconds after they all have
  /// its records. Before that the first node refuses writes.
  std::string sentinel_settings() const {
    const auto& first = nodes_.front().clients;
    return fmt::format(
        "sentinel monitor compare {} {} {}\nsentinel down-after-milliseconds compare 1000\n"
        "sentinel failover-timeout compare 5000\n",
        first.host, first.port, nodes_.size() / 2 + 1);
  }

  std::string program_;
  bool waits_;
  bool marks_;
  std::vector<node_place> nodes_;
};

}  // namespace

std::unique_ptr<system_under_test> make_redis(const std::string& program, const combination& how,
                                              bool marks) {
  return std::make_unique<redis>(program, how.acknowledge != acknowledgement::async, marks);
}

}  // namespace us::compare
