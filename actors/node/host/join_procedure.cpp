// join_cluster(), at the end of the file, starts a node that has joined before from its stored
// view. For a new node, it runs a join_procedure, which blocks the calling thread:
//
// 1. prepare() loads the credentials: a join token, or a certificate of the node's own.
// 2. run() tries the *seeds*, which are the addresses of members that the operator has given.
// 3. join_through() previews the cluster's settings, checks that the node could start with them,
//    has the cluster add the node, and stores the result in the data directory.
//
// A crash at any point is harmless. The next process finds the key in node_file::join_key, and the
// controller recognizes the repeated join by the attempt's id.

#include "actors/node/host/join_procedure.hpp"

#include "actors/cluster/metadata/configured_view.hpp"
#include "actors/node/components.hpp"
#include "actors/node/host/node_configuration.hpp"
#include "actors/node/program.hpp"
#include "runtime/config_file/former_paths.hpp"
#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/config/program_state.hpp"
#include "runtime/core/config/toml_file.hpp"
#include "runtime/core/users/user_table.hpp"
#include "runtime/live/memory/live_memory_probe.hpp"
#include "runtime/live/net/join/join_client.hpp"
#include "runtime/live/net/tls/certificate_authority.hpp"
#include "runtime/node/cluster/former_member_mark.hpp"
#include "runtime/node/cluster/join_token.hpp"
#include "runtime/node/cluster/node_files.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "runtime/node/limits/disk_limit.hpp"
#include "runtime/node/limits/memory_limit.hpp"

#include <fmt/format.h>

#include <filesystem>
#include <thread>

namespace understudy {

namespace {

/// Returns the token from the file or else from the environment, or nullopt if neither is given.
result<std::optional<token_parts>> read_join_token(const join_options& options) {
  const char* variable = find_variable("UNDERSTUDY_JOIN_TOKEN");
  if (options.token_file.empty() && (variable == nullptr || *variable == '\0'))
    return std::optional<token_parts>{};
  const auto text =
      options.token_file.empty() ? std::string{variable} : load_text(options.token_file);
  const auto token = text ? parse_join_token(*text) : text.error();
  if (!token) return token.error();
  return std::optional{*token};
}

/// Performs the join of a node whose data directory has no cluster view.
class join_procedure {
 public:
  join_procedure(own_settings own, node_start& start, live_disk& storage)
      : own_(std::move(own)), start_(start), storage_(storage) {}

  /// Loads the node's credentials. A node with a token keeps its certificate in `token_directory`,
  /// unless the node has the key `tls`.
  status prepare(const join_options& options, const std::string& token_directory) {
    const auto token = read_join_token(options);
    if (!token) return token.error();
    if (auto loaded = load_key(); !loaded) return loaded;
    request_.node = {node_id_of(own_.name), own_.name};
    request_.cluster = own_.cluster;
    request_.replaces = options.replaces;

    // The attempt's id derives from the stored key, so a process that repeats the join sends the
    // same id. It consists of the first 64 bits of the key's hash, after the prefix "sha256:".
    constexpr std::size_t hash_prefix_length = 7;
    constexpr std::size_t id_digits = 16;
    request_.attempt_id =
        std::stoull(hash_secret(key_).substr(hash_prefix_length, id_digits), nullptr, 16);

    // The node authenticates with its token, or else with a certificate of its own.
    if (*token) return use_token(**token, token_directory);
    if (!own_.keys.contains("tls")) return done{};
    const auto files = read_tls_files(resolve_path(own_.keys.at("tls")));
    const auto credentials = files ? tls_credentials::for_client(*files) : files.error();
    if (!credentials) return failure{errc::invalid_config, credentials.error().text};
    request_.credentials = *credentials;
    return done{};
  }

  /// Tries the seeds in turn, until the cluster has decided or `timeout` has passed.
  result<cluster_config> run(std::chrono::seconds timeout, const warning_sink& warn) {
    const auto deadline = std::chrono::steady_clock::now() + timeout;
    // A timeout of 0 means one complete attempt with each seed.
    if (timeout.count() > 0) cancel_at_ = deadline;
    constexpr std::chrono::milliseconds round_pause{250};
    failure best;  // The error that tells the operator most.
    for (bool is_first = true;; is_first = false) {
      for (const auto& seed : own_.seeds) {
        auto joined = join_through(seed);
        // Only a seed that cannot be reached is a reason to try again. A rejection is final.
        if (joined || joined.error().code != errc::unreachable) return joined;
        if (std::chrono::steady_clock::now() >= cancel_at_)
          return best.text.empty() ? timed_out(seed) : best;
        // The reply of a node explains more than a refused connection.
        if (best.text.empty() || has_reached_node_) best = joined.error();
        if (is_first && &seed != &own_.seeds.back())
          warn(own_.name + " skips a seed: " + joined.error().text);
      }

      // No seed has answered. The warnings appear only in the first round.
      if (std::chrono::steady_clock::now() >= deadline) return best;
      if (is_first)
        warn(fmt::format("{} tries to join for up to {} s: {}", own_.name, timeout.count(),
                         best.text));
      std::this_thread::sleep_for(round_pause);
    }
  }

 private:
  /// Reads the key of an unfinished join, or else generates a key and stores it.
  status load_key() {
    constexpr std::size_t key_bytes_max = 4096;
    auto key = read_whole_file(storage_, node_file::join_key, key_bytes_max);
    if (!key && key.error().code == errc::not_found) {
      key = generate_private_key();
      const auto stored = key ? node_file::store(storage_, node_file::join_key, *key) : key.error();
      if (!stored) return stored;
    }
    if (!key) return key.error();
    key_ = *key;
    return done{};
  }

  /// Prepares the request for a join with `token`, in which the cluster signs the node's key.
  status use_token(const token_parts& token, const std::string& token_directory) {
    if (!own_.cluster.empty() && own_.cluster != token.cluster)
      return failure{errc::invalid_config, "the join token belongs to cluster " + token.cluster +
                                               ", not " + own_.cluster +
                                               "; correct the name, or use another token"};
    const auto signing_request =
        make_signing_request({storage_.real_path(node_file::join_key), key_});
    if (!signing_request) return signing_request.error();
    own_.keys.try_emplace("tls", token_directory);
    request_.cluster = token.cluster;
    request_.credentials = tls_credentials::for_token(token.authority_hash);
    request_.token_secret = token.secret;
    request_.revoked_suffixes = token.revoked_suffixes;
    request_.signing_request = *signing_request;
    return done{};
  }

  /// Finds the errors that would keep the node from starting, before the cluster counts on the
  /// node.
  status check_startable(const cluster_config& config, const cluster_view& view) {
    const auto& node = config.nodes.front();
    if (auto supported = validate_components(config); !supported) return supported;
    if (auto claimable = check_claimable(storage_, config.name, node.name); !claimable)
      return claimable;
    // A program may lack a group only if another node lacks it too, as during an upgrade.
    for (const auto& name : missing_groups_of(view, config))
      if (!view.is_missing_somewhere(name))
        return failure{
            errc::invalid_config,
            "the cluster runs \"" + name +
                "\", but this program does not; run the same program as the other nodes"};

    // Try each port. A host name may yet come to resolve, so its error allows another attempt.
    for (const auto& [key, address] : client_ports(node))
      if (const auto bound = listen_on_all(address, key); !bound)
        return failure{has_host_name(address) ? errc::unreachable : errc::invalid_config,
                       bound.error().text};
    return done{};
  }

  failure timed_out(const endpoint& seed) const {
    return {errc::unreachable,
            to_string(seed) +
                (has_reached_node_
                     ? " has not confirmed the join within --join-timeout; start a majority of the "
                       "metadata group if `status` asks for that, and repeat the command"
                     : " has not replied within --join-timeout")};
  }

  /// Makes one attempt to join through `seed`. The error `unreachable` allows another attempt.
  result<cluster_config> join_through(const endpoint& seed) {
    // The preview changes nothing, and provides the settings with which this node would start.
    const auto preview = preview_join(seed, request_, cancel_at_);
    has_reached_node_ = static_cast<bool>(preview);
    if (!preview) return preview.error();
    auto config = start_.configure(own_, (*preview).view, /*is_view_stored=*/false, nullptr);
    if (!config) return config;
    if (const auto startable = check_startable(*config, (*preview).view); !startable)
      return startable.error();

    // Describe the node, and ask the cluster to add it.
    const auto& node = config->nodes.front();
    request_.cluster = config->name;
    request_.node = configured_peer(node);
    request_.priority = node.priority;
    request_.listen = listen_endpoint(node);
    request_.hosts = node_certificate_names(*config, node);
    request_.room = {
        rules::memory_room({.limit = node_memory_limit(node.memory_max, available_memory(), 1)}),
        {storage_.space(), disk_limit::log_reserve_of(*config)}};
    const auto joined = commit_join(seed, request_, cancel_at_);
    if (!joined) return joined.error();

    // The node is a member now. The key is removed last, so that a crash leads to a repeated join.
    status stored = claim_directory(storage_, config->name, node.name);
    if (stored && !request_.token_secret.empty())
      stored = install_certificate(node.tls, (*joined).certificates, key_);
    if (stored) stored = store_membership(storage_, node.name, *joined);
    if (stored) stored = storage_.remove(node_file::join_key);
    if (!stored) return stored.error();
    return start_.configure(own_, (*joined).view, /*is_view_stored=*/true, &storage_);
  }

  own_settings own_;
  node_start& start_;
  live_disk& storage_;
  std::string key_;
  join_request request_;
  std::chrono::steady_clock::time_point cancel_at_ = std::chrono::steady_clock::time_point::max();
  bool has_reached_node_ = false;  ///< True if the last seed has answered the preview.
};

}  // namespace

result<own_settings> own_settings_of(const std::string& name, const join_options& options,
                                     const config_schema& schema) {
  if (name.empty()) return failure{errc::invalid_config, "--join needs --node; name the new node"};
  own_settings own{name, options.node_keys, options.cluster};
  own.is_witness = options.is_witness;
  for (const auto& each : options.seeds) {
    const auto seed = parse_endpoint(each);
    if (!seed) return failure{errc::invalid_config, "--join: " + seed.error().text};
    own.seeds.push_back(*seed);
  }
  // Of this file, only the shared tables are used.
  if (!options.settings_file.empty())
    if (auto other = complete_from_file({name}, toml_document{options.settings_file}, schema))
      own.file = other->file;
  if (options.file.empty()) return own;
  const toml_document file{options.file};
  if (const auto kept = check_former_paths(file, {name}, options.node_keys); !kept)
    return kept.error();
  return complete_from_file(std::move(own), file, schema);
}

result<cluster_config> join_cluster(const std::string& name, const join_options& options,
                                    node_start& start, const warning_sink& warn) {
  auto own = own_settings_of(name, options, start.language());
  auto node = own ? read_own_node(*own, start.language()) : own.error();
  if (!node) return node.error();
  const auto storage = live_disk::open_directory(node->data);
  if (!storage) return storage.error();
  if (const auto usable = check_membership(**storage); !usable) return usable.error();

  // A directory with a view has joined before, and simply starts.
  const auto token_directory = node->data + "/tls";
  const auto view = load_view(**storage);
  if (view) {
    if (std::error_code ignored; std::filesystem::exists(token_directory, ignored))
      own->keys.try_emplace("tls", token_directory);
    return start.configure(*own, current_view(**storage, *view, *own), /*is_view_stored=*/true,
                           (*storage).get());
  }
  if (view.error().code != errc::not_found)
    return failure{view.error().code,
                   node->data + ": " + view.error().text + "; copy this file from another node"};
  join_procedure procedure{std::move(*own), start, **storage};
  if (const auto prepared = procedure.prepare(options, token_directory); !prepared)
    return prepared.error();
  return procedure.run(std::chrono::seconds{options.timeout_seconds}, warn);
}

}  // namespace understudy
