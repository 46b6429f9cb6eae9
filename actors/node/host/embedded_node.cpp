// Implements <understudy/embedded.hpp>. The class `runner` does the work, on these threads:
//
// - The program's threads call start(), stop(), init() and serve().
// - The *node's thread* takes the part that the main thread has in `understudy::main`. It executes
//   run(), which configures and starts the node, and then waits for a request to stop. The
//   functions of node_owner, such as on_up(), are called on this thread.
// - The *thread of the callbacks* runs the program's callbacks (embedded_transport.hpp).
//
// No thread may wait for a thread that waits for it. That is why stop() and release() first check
// where they are called from. A node is *stuck* if its actors do not end even when they are killed,
// for example because a handler never returns. Its threads are then left behind.
#include <understudy/embedded.hpp>

#include "actors/cluster/metadata/founder.hpp"
#include "actors/node/entity_setup.hpp"
#include "actors/node/host/descriptors.hpp"
#include "actors/node/host/embedded_transport.hpp"
#include "actors/node/host/join_procedure.hpp"
#include "actors/node/host/node_configuration.hpp"
#include "actors/node/host/node_runner.hpp"
#include "actors/node/program.hpp"
#include "runtime/core/config/program_state.hpp"
#include "runtime/core/config/standard_descriptors.hpp"
#include "runtime/core/config/variables.hpp"
#include "runtime/core/transport/quiet_thread.hpp"
#include "runtime/live/net/descriptor_budget.hpp"
#include "runtime/live/net/http/local_http_server.hpp"
#include "runtime/live/posix/stack_trace.hpp"

#include <openssl/crypto.h>

#include <future>
#include <sys/mman.h>
#include <unistd.h>

namespace understudy {

namespace {

/// True while the calling thread runs the program's on_log, which must not wait for the node.
thread_local bool is_in_on_log = false;

std::set<std::string> entity_classes_of(const app& application) {
  std::set<std::string> classes;
  for (const auto& service : application.services)
    for (const auto& each : service.receivers())
      if (each.kind == detail::receiver_kind::entity) classes.insert(each.class_id);
  return classes;
}

/// A configuration text in an anonymous file, for the code that reads configuration files.
class config_text_file {
 public:
  explicit config_text_file(const std::string& text)
      : file_(text.empty() ? -1 : ::memfd_create("config", MFD_CLOEXEC)) {
    if (!text.empty() && ::write(file_.get(), text.data(), text.size()) != std::ssize(text))
      throw std::system_error{errno, std::generic_category(), "config_text"};
  }

  std::string path() const { return file_ ? "/proc/self/fd/" + std::to_string(file_.get()) : ""; }
  /// Returns `text` with the name of the option in place of the path.
  std::string without_path(std::string text) const {
    if (!file_) return text;
    const auto file_path = path();
    for (auto at = text.find(file_path); at != text.npos; at = text.find(file_path))
      text.replace(at, file_path.size(), "config_text");
    return text;
  }

 private:
  owned_socket file_;
};

}  // namespace

class embedded_node::runner final : public node_owner, public std::enable_shared_from_this<runner> {
 public:
  runner(app_factory make_app, embedded_node_options options)
      : make_app_(std::move(make_app)), options_(std::move(options)) {}

  /// Returns once the node is up. Throws if the node cannot start.
  void start() {
    const auto self = shared_from_this();
    callback_thread_ = start_thread_without_signals([self] { self->calls->run_callbacks(); });
    node_thread_ = start_thread_without_signals([self] { self->run(); });
    std::unique_lock lock{mutex_};
    changed_.wait(lock, [this] { return was_up_ || phase_ != phase::running; });
    if (was_up_) {
      stop_at_exit(self);
      return;
    }

    // The start has failed. End both threads before the caller learns of it.
    const auto reason = failure_.value_or("the node has stopped");
    lock.unlock();
    stop();
    throw std::runtime_error{reason};
  }

  void stop() {
    if (calls->is_on_event_loop()) throw std::logic_error{"a handler cannot stop its own node"};

    // Wait for the node's thread. A stuck thread would never end, so it is left behind.
    stop_requested_.notify();
    std::unique_lock lock{mutex_};
    changed_.wait(lock, [this] { return phase_ != phase::running; });
    if (node_thread_.joinable()) {
      if (phase_ == phase::stuck)
        node_thread_.detach();
      else
        node_thread_.join();
    }
    lock.unlock();

    // A stuck node has not reached on_actors_exited(), and so still has its HTTP server. Drain that
    // now, because its callbacks can no longer be queued after end_callbacks().
    {
      const std::lock_guard serving{http_mutex_};
      if (http_) http_->drain();
    }

    // Complete the pending calls, and wait until their callbacks have run. If stop() was called
    // from a callback, it cannot wait, because that thread would have to join itself.
    calls->close("the node has stopped");
    calls->end_callbacks();
    if (calls->is_in_callback()) return;
    const std::lock_guard joining{join_mutex_};
    if (callback_thread_.joinable()) callback_thread_.join();
    const std::lock_guard logging{log_mutex_};
    is_log_closed_ = true;  // A stuck node outlives the objects to which on_log refers.
  }

  /// Like stop(), but also works in the places where a program may call exit():
  /// - In a handler or in on_log, it only requests the stop, because the node waits for them.
  /// - In a forked child, it does nothing, because the child has none of the node's threads.
  void release() {
    if (::getpid() != process_) return;
    const bool may_wait = !calls->is_on_event_loop() && !is_in_on_log;
    if (may_wait)
      stop();
    else
      stop_requested_.notify();
  }

  /// If a callback has destroyed the embedded_node, stop() could not join the thread of the
  /// callbacks. That thread then ends by itself.
  ~runner() override {
    if (callback_thread_.joinable()) callback_thread_.detach();
  }

  bool has_ended() {
    const std::lock_guard lock{mutex_};
    return phase_ != phase::running || failure_;
  }

  void serve(http_request request, const std::shared_ptr<local_exchange>& client) {
    const std::lock_guard lock{http_mutex_};  // `client` has no callback yet, so none runs here.
    if (http_)
      http_->submit(std::move(request), client);
    else
      client->respond(not_serving_response());
  }

  status init() {
    calls->check_may_block();
    std::unique_lock lock{http_mutex_};
    auto outcome = std::make_shared<std::promise<status>>();
    auto finished = outcome->get_future();
    if (node_)
      metadata::init_cluster(*node_, [outcome](const result<std::string>& text) {
        outcome->set_value(text ? status{done{}} : text.error());
      });
    lock.unlock();

    // Only the callback keeps the promise. If the node drops the callback, get() throws.
    outcome.reset();
    try {
      return finished.get();
    } catch (const std::future_error&) {
      return failure{errc::unreachable, "the node has stopped, or is starting again"};
    }
  }

  void on_actors_started(node_assembly& assembly, const node_ptr& node) override {
    const auto api = assembly.make_api(node);
    api->keep_only_public_paths();
    const std::lock_guard lock{http_mutex_};
    node_ = node;
    http_ = std::make_unique<local_http_server>(
        [api](http_request&& request, const http_reply& reply) {
          api->handle(std::move(request), reply);
        },
        node);
  }
  /// The gateways refer to the API's services, so the server may be destroyed only now.
  void on_actors_exited() override {
    // `ended` is destroyed after the unlock.
    std::unique_lock lock{http_mutex_};
    const auto ended = std::move(http_);
    node_ = nullptr;
    lock.unlock();
  }

  int request_descriptor() const override { return is_stopping_ ? -1 : stop_requested_.fd(); }
  bool take_stop_request(const event_logger&) override {
    if (!is_readable_within({}, request_descriptor()) || is_stopping_) return false;
    is_stopping_ = true;
    return true;
  }
  void on_up() override {
    const std::lock_guard lock{mutex_};
    was_up_ = true;
    changed_.notify_all();
  }
  /// Also runs on the watchdog's thread.
  void on_failure(const std::string& cause) override {
    const auto reason = config_text_.without_path(cause);
    // Only the first failure counts. One during the start is thrown by start() instead of reported.
    std::unique_lock lock{mutex_};
    if (failure_) return;
    failure_ = reason;
    const bool is_reported = was_up_ && options_.on_failure;
    lock.unlock();

    // Fail all calls and requests at once, because a blocked event loop would never answer them.
    calls->close("the node has failed: " + reason);
    {
      const std::lock_guard serving{http_mutex_};
      if (http_) http_->stop();
    }
    if (is_reported) calls->post_callback([this, reason] { options_.on_failure(reason); });
    stop_requested_.notify();
  }
  void on_stuck() override {
    on_failure("the node's actors do not stop");
    enter(phase::stuck);
  }

 private:
  enum class phase { running, stuck, ended };

  /// Makes exit() stop `started` before it destroys what the node's threads use, such as the state
  /// of OpenSSL and the program's globals.
  ///
  /// exit() cleans up in the reverse order of registration. The node registers once it is up, which
  /// is after all that it uses, so it stops first. The destructor of embedded_node is not enough:
  /// exit() runs it too late for a global std::optional, and never for a local variable.
  static void stop_at_exit(const std::shared_ptr<runner>& started) {
    static std::mutex mutex;
    static auto& nodes = *new std::vector<std::weak_ptr<runner>>;
    ::OPENSSL_init_crypto(OPENSSL_INIT_LOAD_CRYPTO_STRINGS, nullptr);  // Registers its cleanup.
    const std::lock_guard lock{mutex};
    std::erase_if(nodes, [](const auto& each) { return each.expired(); });
    nodes.push_back(started);
    std::atexit([] {
      std::unique_lock taking{mutex};
      const auto running = std::exchange(nodes, {});
      taking.unlock();
      for (const auto& each : running)
        if (const auto node = each.lock()) node->release();
    });
  }

  /// The body of the node's thread. Runs the node again whenever it asks for a restart, which it
  /// does if the cluster has other settings than the node has assumed.
  void run() {
    program_state::current = &program_;
    try {
      result<int> code = start_again_code;
      while (code && *code == start_again_code && !is_stopping_) code = run_once();
      if (!code) on_failure(code.error().text);
    } catch (const std::exception& e) {
      on_failure(conceal_secrets(e.what()));
    }
    enter(phase::ended);
  }

  /// Configures and runs the node once. Returns its exit code.
  result<int> run_once() {
    const auto settings = make_run_options();
    node_start start{application_, settings, hash_of_build()};
    const auto code = configure_and_run(start, settings);
    if (code && *code == exit_failed) return code;  // The record of such a start stays unproven.
    const auto error = code ? std::nullopt : std::optional{code.error().text};
    if (!record_end(start, error)) return code;
    log(severity::warning, *error);
    return start_again_code;
  }

  result<int> configure_and_run(node_start& start, const run_options& settings) try {
    auto config = configure(start);
    if (!config) return config.error();
    if (config->find_node(options_.name) == nullptr)
      return failure{errc::invalid_config, unknown_node_message(*config, options_.name)};
    validate_entities(application_, *config);

    // Add the host actor, which carries the program's calls, to the program's own actors.
    std::vector<reported_service> services;
    for (const auto& each : reported_services(application_, *config))
      services.push_back({each.name(), settings_of(*config, each.name()).partitions});
    const app_factory with_host = [&] {
      auto application = make_app_();
      application.actors.push_back(calls->make_host(services));
      return application;
    };
    return run_owned_nodes(*this, assemble_app(with_host, *config, start.plan(), settings), *config,
                           settings);
  } catch (const std::exception& e) {
    return failure{errc::invalid_config, conceal_secrets(e.what())};
  }

  run_options make_run_options() {
    // By default, the node leaves half of the descriptors to the rest of the process.
    const auto limit = descriptor_limit();
    return {
        .node = options_.name,
        .log = {false, options_.log_level, std::bind_front(&runner::log, this)},
        .accepted_schema_change = options_.accepted_schema_change,
        .embedding = embedding_options{
            options_.descriptors_max == 0 ? limit / 2 : std::min(options_.descriptors_max, limit),
            options_.records_crashes, [this](const std::string& cause) {
              log(severity::event, options_.name + " has failed, because " + cause);
              on_failure(cause);
            }}};
  }

  /// Returns the node's configuration: from its file, or else by joining a cluster.
  result<cluster_config> configure(node_start& start) {
    const auto file = resolve_path(options_.config_file) + config_text_.path();
    const bool has_source = !file.empty() || !options_.join.empty();
    const bool has_two_files = !options_.config_file.empty() && !options_.config_text.empty();
    if (options_.name.empty() || !has_source || has_two_files)
      return failure{errc::invalid_config,
                     "set the node's name, and either config_file, config_text or join"};
    validate_services(application_);
    validate_pages(application_);
    const auto warn = std::bind_front(&runner::log, this, severity::warning);
    if (options_.join.empty()) return configure_from_file(file, start, {options_.name}, warn);
    join_options joining;
    joining.seeds = options_.join;
    joining.node_keys = options_.node_keys;
    joining.file = file;
    joining.token_file = resolve_path(options_.token_file);
    return join_cluster(options_.name, joining, start, warn);
  }

  /// Passes a line to the program's on_log. Any thread may call this, also on_log itself.
  void log(severity level, const std::string& line) try {
    const std::lock_guard lock{log_mutex_};
    const auto restore =
        kj::defer([was = std::exchange(is_in_on_log, true)] { is_in_on_log = was; });
    if (options_.on_log && !is_log_closed_) options_.on_log(level, config_text_.without_path(line));
  } catch (...) {  // The log is the only place for reporting such an exception.
  }

  void enter(phase next) {
    const std::lock_guard lock{mutex_};
    phase_ = next;
    changed_.notify_all();
  }

  const pid_t process_ = ::getpid();
  const program_state program_;
  const app_factory make_app_;
  const app application_ = make_app_();
  const embedded_node_options options_;
  const config_text_file config_text_{options_.config_text};
  const wakeup stop_requested_;
  bool is_stopping_ = false;  ///< Only the node's thread accesses this member.
  std::recursive_mutex log_mutex_;
  bool is_log_closed_ = false;

  std::mutex mutex_;  ///< Guards the next five members.
  std::condition_variable changed_;
  phase phase_ = phase::running;
  bool was_up_ = false;                 ///< True once the node has started for the first time.
  std::optional<std::string> failure_;  ///< The reason for the first failure.
  std::thread node_thread_;

  std::mutex http_mutex_;                    ///< Guards the next two members.
  std::unique_ptr<local_http_server> http_;  ///< Null while the node's actors do not run.
  node_ptr node_;                            ///< Likewise.

  std::mutex join_mutex_;  ///< Several threads may call stop(), and only one may join.
  std::thread callback_thread_;

 public:
  const std::shared_ptr<embedded_transport> calls = std::make_shared<embedded_transport>(
      entity_classes_of(application_), std::bind_front(&runner::log, this, severity::error));
};

embedded_node::embedded_node(app_factory make_app, embedded_node_options options) {
  reserve_standard_descriptors();
  runner_ = std::make_shared<runner>(std::move(make_app), std::move(options));
  runner_->start();
}

embedded_node::embedded_node(std::function<service()> single_service, embedded_node_options options)
    : embedded_node(single_service_app(std::move(single_service)), std::move(options)) {}

embedded_node::~embedded_node() {
  runner_->release();
}

status embedded_node::init() {
  return runner_->init();
}

status embedded_node::wait_until_ready(any_duration timeout) {
  if (runner_->calls->is_on_event_loop())
    throw std::logic_error{"a handler cannot wait for its own node"};
  const auto deadline = std::chrono::steady_clock::now() + clamp_duration(timeout);
  constexpr std::chrono::milliseconds readiness_poll_interval{20};
  while (true) {
    const auto reason = runner_->calls->find_unready_reason();
    if (reason.empty()) return done{};
    if (runner_->has_ended() || std::chrono::steady_clock::now() >= deadline)
      return failure{errc::timed_out, reason};
    std::this_thread::sleep_for(readiness_poll_interval);
  }
}

void embedded_node::stop() {
  runner_->stop();
}

served_exchange embedded_node::serve(served_request request, std::optional<principal> end_user) {
  const auto calls = runner_->calls;
  const auto exchange =
      std::make_shared<local_exchange>(std::bind_front(&embedded_transport::post_or_run, calls));
  // parse() itself responds to a request that is invalid.
  if (auto parsed = exchange->parse({std::move(request.method), std::move(request.target),
                                     std::move(request.headers), std::move(request.body),
                                     std::move(end_user)}))
    runner_->serve(std::move(*parsed), exchange);
  return served_exchange{exchange, [calls] { calls->check_may_block(); }};
}

detail::call_transport& embedded_node::transport() {
  return *runner_->calls;
}

}  // namespace understudy
