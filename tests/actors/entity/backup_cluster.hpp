#pragma once
/// A simulated cluster with the commands `backup` and `restore`.

#include "actors/client/gateway.hpp"
#include "actors/cluster/backup/backup_agent.hpp"
#include "actors/cluster/backup/hold.hpp"
#include "actors/cluster/backup/restore_backup.hpp"
#include "actors/cluster/backup/take_backup.hpp"
#include "tests/actors/entity/courier_cluster.hpp"
#include "tests/support/record_counter.hpp"

#include "tests/support/record_counter.capnp.h"

namespace courier {

using std::chrono_literals::operator""s, std::chrono_literals::operator""ms;
using us::replication_pattern;
using us::backup::step;

inline constexpr replication_pattern backup_patterns[]{replication_pattern::leader_follower,
                                                       replication_pattern::leader_leader,
                                                       replication_pattern::leaderless};

inline us::app courier_and_counter_app() {
  auto application = courier_app();
  application.services.push_back(record_counter_service());
  return application;
}

template <class T>
std::string error_text(const us::result<T>& outcome) {
  return outcome ? "" : outcome.error().text;
}

inline us::backup::byte_source source_of(const std::string& file) {
  return {"the file", file.size(),
          [&file](std::uint64_t offset, std::size_t count) { return file.substr(offset, count); }};
}

/// Gives the counter service the replication and the partitions of the first service.
inline us::cluster_options with_counter_settings(us::cluster_options options) {
  options.configure = [further = options.configure](us::cluster_config& config) {
    auto settings = config.services.front();
    settings.name = "counter";
    config.services.push_back(std::move(settings));
    if (further) further(config);
  };
  return options;
}

/// A cluster together with the commands `backup` and `restore`.
class backup_cluster : public courier_cluster {
 public:
  explicit backup_cluster(us::cluster_options options,
                          const us::app_factory& factory = courier_and_counter_app)
      : courier_cluster(with_counter_settings(std::move(options)), factory),
        services_(factory().services) {
    advance(1s);
  }

  /// Runs before each request of a command. Returning false loses the request.
  std::function<bool(const std::string& node, step)> before_call = [](auto&, step) { return true; };
  /// Returns what the command receives in place of a node's serialized reply.
  std::function<std::string(std::string)> edit_reply = [](std::string reply) { return reply; };

  us::result<std::string> backup(us::backup::backup_options options = {}) {
    std::string file;
    options.backup_id = world().random().next();
    const auto report =
        us::backup::take_backup(connect(), options, [&](std::string_view bytes) -> us::status {
          file += bytes;
          return us::done{};
        });
    if (!report) return report.error();
    warnings = (*report).content.warnings;
    return file;
  }

  /// Restores without `--resume`. Returns the names of the held work.
  std::string restore_on_hold(const std::string& file) {
    const auto report = us::backup::restore_backup(connect(), source_of(file),
                                                   {world().random().next(), services_});
    EXPECT_EQ(error_text(report), "");
    return report ? (*report).held_work : "";
  }
  std::string resume() {
    return error_text(us::backup::resume_cluster(connect(), world().random().next()));
  }
  /// Restores with `--resume`. Returns the text of the error, or an empty string.
  std::string restore(const us::backup::byte_source& file) {
    return error_text(us::backup::restore_backup(
        connect(), file,
        {.attempt_id = world().random().next(), .services = services_, .resumes = true}));
  }
  std::string restore(const std::string& file) { return restore(source_of(file)); }
  std::string unfreeze() {
    return error_text(us::backup::unfreeze_cluster(connect(), world().random().next()));
  }

  /// Executes a built-in request, and returns the serialized reply.
  template <class Request, class Fill>
  std::string submit(const std::string& service, Fill fill) {
    const auto body = std::make_shared<capnp::MallocMessageBuilder>();
    fill(body->initRoot<Request>());
    const auto outcome = std::make_shared<std::optional<us::call_outcome>>();
    node("a").call([&] {
      us::post(node("a").context()->registry->find(us::gateway_key(service)),
               us::execute_batch{{us::execute_request{
                   capnp::typeId<Request>(), body,
                   [outcome](us::call_outcome ended) { *outcome = std::move(ended); }}}});
    });
    if (!advance_until([&] { return outcome->has_value(); }, 15s) ||
        (*outcome)->kind != us::outcome_kind::done)
      throw std::runtime_error{"a built-in request has failed: " +
                               (*outcome ? (*outcome)->text : "")};
    return (*outcome)->reply;
  }

  us::call_result<counter::Total> start_add(const std::string& at, const std::string& name,
                                            std::int64_t amount = 1) {
    return client_at(at).call<counter::Add, counter::Total>(us::service_ref{"counter"},
                                                            [&](auto add) {
                                                              add.setName(name);
                                                              add.setAmount(amount);
                                                            });
  }
  /// Returns the counter's new value, or -1 if the request fails.
  std::int64_t add(const std::string& at, const std::string& name, std::int64_t amount = 1) {
    const auto call = start_add(at, name, amount).wait();
    return call.done() ? call.reply().getValue() : -1;
  }
  static std::string long_name(int number) {
    return std::to_string(number) + std::string(20'000, '.');
  }
  void fill(int count) {
    for (int i = 0; i < count; ++i) ASSERT_EQ(add("a", long_name(i), i + 1), i + 1);
  }
  void expect_filled(int count) {
    for (int i = 0; i < count; ++i)
      EXPECT_EQ(add(nodes()[static_cast<std::size_t>(i) % nodes().size()], long_name(i), 0), i + 1);
  }

  std::vector<std::string> warnings;

 private:
  us::backup::transport connect() {
    return {nodes(), [this](auto& at, std::string request, bool) { return call(at, request); },
            [this](std::chrono::milliseconds delay) { advance(delay); }};
  }

  us::result<std::string> call(const std::string& at, const std::string& request) {
    capnp::FlatArrayMessageReader reader{us::as_words(request)};
    const bool is_delivered =
        before_call(at, reader.getRoot<us::message::BackupRequest>().getStep());
    advance(3ms);
    const auto reply = std::make_shared<std::optional<std::string>>();
    if (is_delivered && node(at).running() && !node(at).paused()) {
      const auto starts = node(at).start_count();
      node(at).call([&] {
        us::post(node(at).context()->registry->find(us::backup::agent_key()),
                 us::backup::backup_call{request, [reply](std::string body) { *reply = body; }});
      });
      (void)advance_until(
          [&] { return *reply || !node(at).running() || node(at).start_count() != starts; }, 15s);
    }
    if (*reply) return edit_reply(**reply);
    return us::failure{us::errc::unreachable, "no response"};
  }

  std::vector<us::service> services_;
};

}  // namespace courier
