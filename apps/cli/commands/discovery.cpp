#include "apps/cli/commands/discovery.hpp"

#include "actors/admin/http/nodes_api.hpp"
#include "actors/cluster/settings/received_config.hpp"
#include "apps/cli/admin_client.hpp"
#include "runtime/config_file/shared_settings.hpp"
#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/node/cluster/view_codec.hpp"

#include <capnp/serialize.h>

#include <algorithm>
#include <future>
#include <map>
#include <thread>
#include <tuple>
#include <unistd.h>

#include "actors/admin/http/api.capnp.h"

namespace understudy {

namespace {

constexpr std::chrono::milliseconds view_query_timeout{2000};

/// The response of one seed.
struct seed_response {
  std::string cluster;
  cluster_id id;
  node_config seed;
  cluster_view view;
  bool has_majority = false;
};

/// What is known about a node, in the order in which the commands try the nodes.
enum class standing { with_majority, not_asked, without_majority, silent };

/// The results of the queries of several nodes.
struct survey {
  std::vector<seed_response> answers;
  std::vector<node_config> outsiders;  ///< The nodes of a cluster with another name.
  std::map<std::string, standing> standings;

  standing standing_of(const node_config& node) const {
    const auto found = standings.find(node.name);
    return found == standings.end() ? standing::not_asked : found->second;
  }

  void sort(std::vector<node_config>& nodes) const {
    std::ranges::stable_sort(nodes, {},
                             [this](const node_config& each) { return standing_of(each); });
  }

  void add(seed_response answer) {
    standings[answer.seed.name] =
        answer.has_majority ? standing::with_majority : standing::without_majority;
    answers.push_back(std::move(answer));
  }
};

result<seed_response> query_view(const cluster_config& config, node_config seed) try {
  const auto response =
      call_node(config, seed, {"GET", std::string{view_path}, ""}, view_query_timeout);
  if (!response) return response.error();
  const auto& body = (*response).body;
  if ((*response).status == 401 || (*response).status == 403)
    return failure{errc::not_permitted, explanation_in(*response)};
  if ((*response).status != 200) return failure{errc::unreachable, explanation_in(*response)};
  auto words = kj::heapArray<capnp::word>(body.size() / sizeof(capnp::word));
  std::copy_n(body.begin(), words.asChars().size(), words.asChars().begin());
  capnp::FlatArrayMessageReader reader{words};
  const auto described = reader.getRoot<message::ViewDescription>();
  const auto bytes = described.getView().asChars();
  auto view = decode_view({bytes.begin(), bytes.size()});
  if (!view) return view.error();
  seed.name = described.getNode();
  return seed_response{described.getCluster(),
                       {described.getClusterId()},
                       std::move(seed),
                       std::move(*view),
                       described.getHasMajority()};
} catch (const kj::Exception&) {
  return failure{errc::corrupted, "the node's response is malformed"};
}

/// Asks those nodes of `config` in parallel that `known` has not asked yet, and adds the results.
void ask_nodes(const cluster_config& config, survey& known) {
  auto nodes = admin_nodes(config);
  std::erase_if(nodes, [&](const node_config* each) {
    return known.standing_of(*each) != standing::not_asked;
  });
  std::vector<std::future<result<seed_response>>> queries;
  std::vector<std::jthread> threads;
  for (const auto* each : nodes) {
    std::packaged_task<result<seed_response>()> query{
        [&config, each] { return query_view(config, *each); }};
    queries.push_back(query.get_future());
    threads.emplace_back(std::move(query));
  }
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    known.standings[nodes[i]->name] = standing::silent;
    if (auto answer = queries[i].get())
      known.add(std::move(*answer));
    else if (answer.error().code == errc::not_permitted)
      known.standings[nodes[i]->name] = standing::without_majority;
    else if (is_from_another_cluster(answer.error(), config))
      known.outsiders.push_back(*nodes[i]);
  }
}

/// Returns true if the view of `node` has another address for `other` than that of `other` itself.
bool has_other_address(const seed_response& node, const seed_response& other) {
  const auto id = node_id_of(other.seed.name);
  const auto *seen = node.view.find(id), *own = other.view.find(id);
  return seen != nullptr && own != nullptr && seen->address != own->address;
}

/// Returns true if `node` distrusts the address at which the file lists `other`. A node withholds
/// the admin address of such a peer.
bool distrusts_seed(const seed_response& node, const seed_response& other) {
  const auto id = node_id_of(other.seed.name);
  const auto *seen = node.view.find(id), *own = other.view.find(id);
  return seen != nullptr && own != nullptr && seen->admin.empty() && !own->admin.empty() &&
         seen->address == to_string(other.seed.address);
}

/// Returns true if two seeds belong to different clusters. A copy has the id of its original, but
/// either distrusts the original's addresses, or has replaced them.
bool are_apart(const seed_response& x, const seed_response& y) {
  if (x.id.is_none() || y.id.is_none()) return false;
  if (x.id != y.id) return true;
  return x.view.generation() != 0 && y.view.generation() != 0 &&
         (distrusts_seed(x, y) || distrusts_seed(y, x) ||
          (has_other_address(x, y) && has_other_address(y, x)));
}

/// Orders the answers of one cluster. The survivors of a recovery outrank a former majority.
auto rank_of(const seed_response& answer) {
  return std::tuple{answer.view.generation(), answer.has_majority, answer.view.version};
}

/// Returns the best answer of the cluster to which the most seeds belong. Returns null if there is
/// no view, or if two clusters tie.
const seed_response* choose_view(const std::vector<seed_response>& answers) {
  const auto support = [&](const seed_response& each) -> std::ptrdiff_t {
    return std::ranges::count_if(answers, [&](const seed_response& other) {
      return !each.id.is_none() && other.id == each.id && !are_apart(each, other);
    });
  };
  const auto best = std::ranges::max_element(answers, {}, [&](const seed_response& each) {
    return std::pair{support(each), rank_of(each)};
  });
  if (best == answers.end()) return nullptr;
  const bool is_tied = std::ranges::any_of(answers, [&](const seed_response& each) {
    return each.id != best->id && support(each) == support(*best);
  });
  return is_tied ? nullptr : &*best;
}

/// Replaces the nodes of `config` by the nodes of the `chosen` view. A seed keeps the address at
/// which the seed has responded, because the operator's machine may reach a node only through a
/// tunnel.
discovered_cluster with_nodes_of(const seed_response& chosen, cluster_config config,
                                 const std::vector<seed_response>& answers) {
  const auto& view = chosen.view;
  const auto tls = config.uses_tls() ? config.nodes.front().tls : "";
  std::vector<node_config> nodes;
  for (const auto& each : view.nodes) {
    auto& node = nodes.emplace_back(contact_of(each));
    const auto* listed = config.find_node(each.name);
    const auto answer =
        std::ranges::find(answers, each.name, [](const seed_response& x) { return x.seed.name; });
    if (answer != answers.end()) node.admin = admin_endpoint(answer->seed);
    if (listed != nullptr && node.admin.port == 0) node.admin = admin_endpoint(*listed);
    if (listed != nullptr && node.certificate_name.empty())
      node.certificate_name = listed->certificate_name;
    node.tls = tls;
  }
  // The credentials need a directory with ca.crt, which may belong to a removed node.
  const auto readable = std::ranges::find_if(config.nodes, [](const node_config& each) {
    return !each.tls.empty() && ::access((each.tls + "/ca.crt").c_str(), R_OK) == 0;
  });
  if (readable != config.nodes.end())
    for (auto& node : nodes) node.tls = readable->tls;
  // The nodes of the file come first, in its order.
  std::ranges::stable_sort(nodes, {}, [&](const node_config& each) {
    return std::ranges::find(config.nodes, each.name, &node_config::name) - config.nodes.begin();
  });
  if (!nodes.empty()) config.nodes = std::move(nodes);
  return {std::move(config), std::make_shared<const cluster_view>(view), chosen.seed.name};
}

/// Returns `file` with the shared settings of `view`, if this program can read them.
cluster_config with_settings_of(const cluster_view& view, cluster_config file,
                                const config_schema& schema) {
  auto config = config_for_command(view, schema);
  if (!config) return file;
  config->file = file.file;
  config->nodes = std::move(file.nodes);
  return std::move(*config);
}

/// Returns the cluster as `chosen` describes it. `known` has the other answers.
discovered_cluster describe_cluster(const seed_response& chosen, const survey& known,
                                    cluster_config config, const config_schema& schema) {
  auto outsiders = known.outsiders;
  std::vector<seed_response> members;
  for (const auto& each : known.answers) {
    if (are_apart(each, chosen) ||
        (each.id != chosen.id && !chosen.view.find(node_id_of(each.seed.name))))
      outsiders.push_back(each.seed);
    else
      members.push_back(each);
  }
  auto found =
      with_nodes_of(chosen, with_settings_of(chosen.view, std::move(config), schema), members);
  found.outsiders = std::move(outsiders);
  return found;
}

/// Like describe_cluster(), but puts the nodes of the majority first. If `chosen` is cut off, the
/// majority may consist of nodes that only its view lists, so those are asked too.
discovered_cluster find_majority(const seed_response& chosen, survey known,
                                 const cluster_config& config, const config_schema& schema) {
  auto found = describe_cluster(chosen, known, config, schema);
  if (!chosen.has_majority && chosen.view.generation() != 0) {
    survey others{.answers = {}, .outsiders = {}, .standings = known.standings};
    ask_nodes(found.config, others);
    known.standings = others.standings;
    const auto* best = &chosen;
    for (const auto& each : others.answers) {
      if (each.id != chosen.id || are_apart(each, chosen)) {
        known.standings[each.seed.name] = standing::silent;
        continue;
      }
      known.answers.push_back(each);
      if (rank_of(each) > rank_of(*best)) best = &each;
    }
    found = describe_cluster(*best, known, config, schema);
  }
  known.sort(found.config.nodes);

  const auto& nodes = found.config.nodes;
  if (nodes.empty() || known.standing_of(nodes.front()) != standing::with_majority) return found;
  for (const auto& each : nodes)
    if (known.standing_of(each) == standing::without_majority) found.minority.push_back(each.name);
  return found;
}

}  // namespace

discovered_cluster discover_cluster(cluster_config config, const config_schema& schema) {
  survey known;
  ask_nodes(config, known);
  const auto* chosen = choose_view(known.answers);
  if (chosen != nullptr) return find_majority(*chosen, known, config, schema);
  known.sort(config.nodes);
  return {std::move(config)};
}

result<discovered_cluster> discover_cluster_at(const std::string& admin, cluster_config config,
                                               const config_schema& schema) {
  const auto address = parse_endpoint(admin);
  if (!address) return failure{errc::invalid_config, "--admin: " + address.error().text};
  node_config seed;
  seed.address = seed.admin = *address;
  const auto answer = query_view(config, seed);
  if (!answer) return failure{errc::unreachable, "--admin " + admin + ": " + answer.error().text};
  const auto& found = *answer;
  if (!config.name.empty() && config.name != found.cluster)
    return failure{errc::invalid_config, admin + " belongs to the cluster " + found.cluster +
                                             ", not to " + config.name +
                                             "; check --admin and --config"};
  if (config.name.empty()) {
    auto received = config_for_command(found.view, schema);  // with_nodes_of() drops its node.
    if (!received) return received.error();
    config = std::move(*received);
  }
  survey known;
  known.add(found);
  return find_majority(found, known, config, schema);
}

}  // namespace understudy
