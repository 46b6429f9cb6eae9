#pragma once
/// The API for defining a service. Most services consist of entities (see `<understudy/entity.hpp>`
/// and service::add()). This header also has the record-level API underneath: handlers for typed
/// requests that read and write typed records. The configuration file, not the service, selects
/// replication and failover.
///
/// @code
///   understudy::service s{"counter"};
///   s.on<Add, Total>(
///       [](Add::Reader add) { return add.getName(); },
///       [](understudy::record<Total>& total, Add::Reader add, Total::Builder reply) {
///         const auto sum = understudy::checked_add(total.read().getValue(), add.getAmount());
///         total.edit().setValue(sum);
///         reply.setValue(sum);
///       });
/// @endcode
///
/// Handlers need not be deterministic, because the framework replicates the changed records and not
/// the requests. If a handler throws, its changes are discarded and the request is rejected. An
/// exception other than `rejected` is a bug: the node logs its text, and the client receives the
/// reason `internalError`.
///
/// A handler runs to completion on the node's event loop and blocks all other partitions and
/// clients of the node. A handler that takes 100 ms or longer is logged and counted. A slow handler
/// causes neither a leader change nor a second execution, unless it runs for so long that
/// the node aborts (timing::handler_timeout()).
///
/// Only records are durable and replicated. State that a handler captures is lost when the process
/// ends. Programs and simulated clusters therefore take a factory function, and create the service
/// again at each node start.
///
/// A service can be partitioned only if each request type declares the keys that it accesses.
/// Single-record handlers do so implicitly. Other handlers need service::declare_keys().

#include <understudy/error.hpp>
#include <understudy/record.hpp>

#include "runtime/core/calls/handler_traits.hpp"
#include "runtime/core/calls/receiver_info.hpp"
#include "runtime/core/records/key.hpp"      // IWYU pragma: export
#include "runtime/core/records/key_set.hpp"  // IWYU pragma: export
#include "runtime/core/records/record_kinds.hpp"
#include "runtime/core/time.hpp"

#include <capnp/any.h>
#include <capnp/schema.h>

#include <algorithm>
#include <chrono>
#include <concepts>
#include <functional>
#include <memory>
#include <stdexcept>
#include <string>
#include <type_traits>
#include <vector>

namespace understudy {

namespace detail {
/// @internal Returns `code`. Throws std::invalid_argument if it is no valid code of a rejection.
std::string checked_error_code(std::string code);

/// @internal Decodes each of `inputs` as a `T`, and returns the encoded result of `merge`.
template <class T, class Merge>
std::string merge_messages(const Merge& merge, const std::vector<std::string_view>& inputs) {
  std::vector<std::unique_ptr<capnp::FlatArrayMessageReader>> messages;
  std::vector<typename T::Reader> readers;
  for (const auto bytes : inputs) {
    messages.push_back(
        std::make_unique<capnp::FlatArrayMessageReader>(as_words(bytes), record_reader_options()));
    readers.push_back(messages.back()->template getRoot<T>());
  }
  capnp::MallocMessageBuilder merged;
  detail::run_merge(merge, readers, merged.initRoot<T>());
  return to_bytes(merged);
}
}  // namespace detail

/// The exception that a handler throws to reject its request. The client receives the exception's
/// message, and the handler's changes are discarded.
struct rejected : std::runtime_error {
  /// Creates a rejection with a `text` for people.
  [[nodiscard("throw the rejection")]] explicit rejected(const std::string& text)
      : std::runtime_error(text) {}
  /// Like the previous constructor, for a null-terminated text.
  [[nodiscard("throw the rejection")]] explicit rejected(const char* text)
      : std::runtime_error(text) {}
  /// Creates a rejection with a `text` for people, and a `code` that programs can test, as in
  /// `rejected{"only 3 are left", "out_of_stock"}`.
  /// @throws std::invalid_argument unless `code` has at most 64 letters, digits, '_', '-' and '.'.
  [[nodiscard("throw the rejection")]] rejected(const std::string& text, std::string code)
      : std::runtime_error(text), code_(detail::checked_error_code(std::move(code))) {}

  /// Returns the code, or an empty string if the rejection has none.
  const std::string& code() const { return code_; }

 private:
  std::string code_;
};

/// The rejection that a handler throws if the caller may not make the request. The client receives
/// the reason `forbidden`, which is status 403 over HTTP.
struct forbidden : rejected {
  /// Creates a rejection with a general message.
  [[nodiscard("throw the rejection")]] forbidden()
      : rejected{"the caller may not make this request"} {}
  /// Creates a rejection with the `text` and the `code` of a `rejected`.
  [[nodiscard("throw the rejection")]] explicit forbidden(const std::string& text,
                                                          std::string code = {})
      : rejected{text, std::move(code)} {}
};

/// The rejection that a plain actor or an effect throws once it has undone its own writes. After a
/// call or an HTTP request that may have changed something, any other rejection is reported as
/// unknown or abandoned, because *rejected* promises that nothing has changed.
struct undone : rejected {
  /// Creates a rejection with the `text` and the `code` of a `rejected`.
  [[nodiscard("throw the rejection")]] explicit undone(const std::string& text,
                                                       std::string code = {})
      : rejected{text, std::move(code)} {}
};

/// The exception that a request's handler throws if it cannot serve for now, for example without
/// its database. The client receives the message and the reason `unavailable`, which is status 503
/// over HTTP. An entity's changes are discarded. An instance of a plain actor counts as refusing,
/// and an idempotent call goes on to another one. It is no `rejected`, because a retry may succeed.
struct unavailable : std::runtime_error {
  /// Creates the exception with a `text` for people.
  [[nodiscard("throw the exception")]] explicit unavailable(const std::string& text)
      : std::runtime_error(text) {}
};

/// Returns `value + amount`. Use it for amounts that a client chooses, because a plain sum that
/// overflows wraps around, or is undefined.
/// @throws rejected if the sum does not fit into the type of `value`.
template <std::integral Value, std::integral Amount>
[[nodiscard]] Value checked_add(Value value, Amount amount) {
  if (Value sum{}; !__builtin_add_overflow(value, amount, &sum)) return sum;
  throw rejected{"the sum of " + std::to_string(value) + " and " + std::to_string(amount) +
                 " is out of range"};
}

/// What a node blames if a request crashes it. See service::classify().
struct request_class {
  /// The name of the handler, such as "incr of kv", which must stay valid until the process exits.
  /// Null selects the name of the request type.
  const char* handler = nullptr;
  /// The key, which points into the request. If it is empty, the whole request stands for the key.
  std::string_view key = {};
  /// @internal True if service::declare_keys() declares exactly `key`. The replica then restricts
  /// the
  ///   handler to that key, without decoding the request once more.
  bool is_only_key = false;
};

/// A named set of request handlers and periodic tasks over a set of records.
///
/// The registration functions return `*this`, so calls can be chained. `Request`, `Reply` and `T`
/// are Cap'n Proto struct types.
class service {
 public:
  /// Creates a service without handlers. `name` selects the `[service.NAME]` table of the
  /// configuration file.
  explicit service(std::string name) : name_(std::move(name)) {}

  /// Returns the name of the service.
  const std::string& name() const { return name_; }

  /// Registers the entity class or effect class `T`. Requires `<understudy/entity.hpp>`.
  /// @param name the name in HTTP paths and stored keys, which must never change. Allowed are
  ///   lowercase letters, digits, '-' and '_'.
  /// @param args for an effect, the constructor arguments. Each attempt constructs a new object
  ///   from copies of the arguments.
  template <class T, class... Args>
  service& add(std::string name, Args... args);
  /// Sets how many bytes of messages one partition may hold for one receiving partition or effect.
  /// Beyond the limit, requests that send to that destination are rejected as overloaded. With or
  /// without this limit, all backlogs of a node stay within a share of its `memory_max`.
  service& outbox_limit(std::size_t bytes) {
    outbox_bytes_max_ = bytes;
    return *this;
  }

  /// Sets for how long a client can fetch the reply to an open request after the entity has
  /// replied. The default is one day. The time also applies to the replies that are already kept.
  service& keep_replies(any_duration length) {
    reply_retention_ = clamp_to_ms(length);
    return *this;
  }

  /// Registers the handler for requests of type `Request` that access exactly one record. A service
  /// has at most one handler per request type.
  /// @param key_of a function `key_of(Request::Reader)` that returns the record's key as Text, Data
  ///   or `std::string`. Use composite_key() for a key with several components.
  /// @param handler a function `handler(record<T>&, Request::Reader, Reply::Builder)`. The handler
  ///   must not be `mutable` and must not have `auto` parameters.
  template <class Request, class Reply, class KeyOf, class Handler>
  service& on(KeyOf key_of, Handler handler) {
    using shape = detail::handler_traits<Handler>;
    constexpr bool is_valid = detail::check_key<KeyOf, Request>() &&
                              detail::check_signature<Handler>() &&
                              detail::check_record_handler<Handler, Request, Reply>();
    if constexpr (is_valid) {
      using record_type = typename shape::first;
      has_captures_ |= detail::has_captures<KeyOf> || detail::has_captures<Handler>;
      const auto text_of = [key_of](typename Request::Reader request) {
        return key_text(key_of(request));
      };
      on_view<Request, Reply, record_type>(
          [text_of, handler](record_view& view, auto request, auto reply) {
            record_type target{view, text_of(request)};
            handler(target, request, reply);
            target.flush();
          });
      declare_keys<Request>([text_of](typename Request::Reader request) {
        key_set accessed;
        accessed.keys.push_back(text_of(request));
        return accessed;
      });
      requests_.back().can_exceed_keys = false;
    }
    return *this;
  }

  /// Registers the handler for requests of type `Request` that access any number of records.
  /// @param handler a function `handler(records<T>&, Request::Reader, Reply::Builder)`. A service
  ///   that stores no records passes `handler(Request::Reader, Reply::Builder)` instead.
  template <class Request, class Reply, class Handler>
  service& on(Handler handler) {
    using shape = detail::handler_traits<Handler>;
    if constexpr (detail::check_signature<Handler>()) {
      has_captures_ |= detail::has_captures<Handler>;
      using first = typename shape::first;
      if constexpr (std::is_same_v<first, typename Request::Reader>)
        add_request<Request, Reply>(
            [handler](record_view&, auto request, auto reply) { handler(request, reply); });
      else if constexpr (detail::check_records_handler<Handler, Request, Reply>())
        on_view<Request, Reply, first>([handler](record_view& view, auto request, auto reply) {
          first record_set{view};
          handler(record_set, request, reply);
          record_set.flush();
        });
    }
    return *this;
  }

  /// Gives the records of type `T` their own key namespace, so that records of different types can
  /// use the same key. If a service stores several record types, all types except one need a
  /// namespace. `name` becomes part of the stored keys and must never change.
  template <class T>
  service& kind(std::string name) {
    kinds_->set_name(capnp::Schema::from<T>(), std::move(name));
    return *this;
  }

  /// Registers the function that merges concurrent versions of a record of type `T` (leader-leader
  /// and leaderless replication). See last_write_wins() for the alternatives.
  /// @param merge a function `merge(const std::vector<T::Reader>&, T::Builder)` that receives the
  ///   versions newest first. The function runs on every read of a conflicting record and must be
  ///   deterministic.
  template <class T, class Merge>
  service& merge(Merge merge) {
    kinds_->set_merge(capnp::Schema::from<T>(),
                      [merge](const std::vector<std::string_view>& siblings) {
                        return detail::merge_messages<T>(merge, siblings);
                      });
    return *this;
  }

  /// Accepts that only the newest of several concurrent writes to a `T` stays, and that the others
  /// are lost. `T` is a record type, or the state of an entity.
  ///
  /// With leader-leader or leaderless replication, a program starts only if each such type has this
  /// choice, a merge() function, or annotations from understudy/merge.capnp. For a record type,
  /// `conflicts = "siblings"` suffices too.
  template <class T>
  service& last_write_wins() {
    static_assert(
        requires { typename T::Reader; },
        "last_write_wins<T>() takes a Cap'n Proto struct, such as an entity's state");
    kinds_->set_last_write_wins(capnp::Schema::from<T>());
    return *this;
  }

  /// Declares which records a request of type `Request` accesses, so that the request can be routed
  /// to a partition. If the handler accesses any other record, or counts, scans or clears the
  /// records although it has declared only keys, the request is rejected and changes nothing.
  /// @param keys_of a function `keys_of(Request::Reader)` that returns a key_set.
  /// @throws std::logic_error unless the most recently registered handler is for `Request`.
  template <class Request, class KeysOf>
  service& declare_keys(KeysOf keys_of) {
    if (requests_.empty() || requests_.back().id != capnp::typeId<Request>())
      throw std::logic_error{"declare_keys() must follow on() for the same request type"};
    requests_.back().keys_of = [keys_of](capnp::AnyPointer::Reader request) {
      return keys_of(request.getAs<Request>());
    };
    requests_.back().can_exceed_keys = true;
    return *this;
  }
  /// Marks destructive requests of type `Request`, for which the node writes an audit line if they
  /// arrive over HTTP.
  /// @param action_of a function `action_of(Request::Reader)` that returns a word for the line,
  /// such
  ///   as "purge", or an empty string if this request is harmless.
  /// @throws std::logic_error unless the most recently registered handler is for `Request`.
  template <class Request, class ActionOf>
  service& audit(ActionOf action_of) {
    if (requests_.empty() || requests_.back().id != capnp::typeId<Request>())
      throw std::logic_error{"audit() must follow on() for the same request type"};
    requests_.back().audited_action = [action_of](capnp::AnyPointer::Reader request) {
      return std::string{action_of(request.getAs<Request>())};
    };
    return *this;
  }
  /// Tells the commands within the type `Request` apart, so that a command that crashes a node does
  /// not get the others parked. By default, a crash counts against the type and the first declared
  /// key.
  /// @param class_of a function `class_of(Request::Reader)` that returns a request_class.
  /// @throws std::logic_error unless the most recently registered handler is for `Request`.
  template <class Request, class ClassOf>
  service& classify(ClassOf class_of) {
    if (requests_.empty() || requests_.back().id != capnp::typeId<Request>())
      throw std::logic_error{"classify() must follow on() for the same request type"};
    requests_.back().class_of = [class_of](capnp::AnyPointer::Reader request) {
      return class_of(request.getAs<Request>());
    };
    return *this;
  }
  /// Sets the function that extracts the partition key from a record key. Records with the same
  /// partition key are stored in the same partition. By default the whole key is the partition key.
  service& partition_by(partition_key_function partition_key) {
    partition_key_ = partition_key;
    return *this;
  }
  /// Marks the most recently registered request type as internal: only the program's own actors can
  /// send the request. The HTTP API and the `call` command neither list nor accept the request.
  /// @throws std::logic_error if no handler has been registered.
  service& internal() {
    if (requests_.empty()) throw std::logic_error{"internal() must follow on()"};
    requests_.back().is_internal = true;
    return *this;
  }
  /// Registers a periodic task that runs every `interval` on one replica of each partition: the
  /// leader, or the first reachable replica in the multi-writer patterns. In these patterns, the
  /// task sees only the time that the clocks of a majority of the nodes have reached.
  ///
  /// If the task throws, writes a record of another partition, or changes more data than one
  /// request may change, all changes of that run are discarded. Requests wait while the task runs,
  /// so a task should process one chunk at a time (see records::scan()).
  /// @param interval the time between two runs, at least 1 ms.
  /// @param handler a function `handler(records<T>&)` that returns void or bool. The result true
  ///   means that more work is pending. The task then runs again within 2 ms, after the requests
  ///   that arrived in the meantime. Each partition runs a copy of its own, so a `mutable` lambda
  ///   can keep a cursor, which a discarded run does not move. After a failover, a fresh copy
  ///   starts.
  template <class Handler>
  service& every(any_duration interval, Handler handler) {
    if constexpr (detail::check_signature<Handler, /*IsTask=*/true>()) {
      has_captures_ |= detail::has_captures<Handler>;
      using records_type = typename detail::handler_traits<Handler>::first;
      using type = typename records_type::type;
      kinds_->mark_used(capnp::Schema::from<type>());
      periodic_tasks_.push_back(
          {std::max(clamp_to_ms(interval), std::chrono::milliseconds{1}),
           [handler, kinds = kinds_](record_view& view) mutable {
             bool has_more = false;
             kinds->with_view(view, capnp::typeId<type>(), [&](record_view& kind_records) {
               records_type record_set{kind_records};
               if constexpr (std::is_same_v<decltype(handler(record_set)), bool>)
                 has_more = handler(record_set);
               else
                 handler(record_set);
               record_set.flush();
             });
             return has_more;
           },
           next_task_label()});
    }
    return *this;
  }

  /// A registered request type with its handler.
  struct request_type {
    /// The Cap'n Proto type id of the request struct.
    std::uint64_t id;
    capnp::StructSchema request;  ///< The schema of the request, used to parse JSON calls.
    /// The schema of the reply, used to format the reply as JSON.
    capnp::StructSchema reply;
    /// Executes one request and writes the reply. Propagates the handler's exceptions.
    std::function<void(record_view&, capnp::AnyPointer::Reader, capnp::MessageBuilder& reply)> run;
    /// True if service::internal() was called for this request type.
    bool is_internal = false;
    /// Returns the keys that a request will access. Null if the request type does not declare its
    /// keys.
    std::function<key_set(capnp::AnyPointer::Reader)> keys_of = {};
    /// The name of the request type in log messages, such as "Add of counter". The string is valid
    /// until the process exits.
    const char* label = "";
    /// See service::audit(). May be null.
    std::function<std::string(capnp::AnyPointer::Reader)> audited_action = {};
    /// See service::classify(). May be null.
    std::function<request_class(capnp::AnyPointer::Reader)> class_of = {};
    /// Like `label`, for the functions `keys_of`, `class_of` and `audited_action`. Null for a
    /// request type of the framework.
    const char* keys_label = nullptr;
    /// True if the handler could access more than `keys_of` declares, so that the node must check.
    bool can_exceed_keys = false;
  };
  /// A task that was registered with service::every().
  struct periodic_task {
    /// The time between two runs.
    std::chrono::milliseconds interval;
    /// Runs the task once. Returns true if more work is pending.
    std::function<bool(record_view&)> run;
    /// The name of the task in log messages, such as "periodic task of counter". The string is
    /// valid until the process exits.
    const char* label = "";

    /// Returns the delay until a replica's first run. A long interval ends at one of its multiples
    /// on the clock, or a daily task would never run in a cluster that restarts daily.
    std::chrono::milliseconds first_delay(std::int64_t now_ms) const {
      return is_aligned() ? interval - std::chrono::milliseconds{now_ms} % interval : interval;
    }
    /// Returns the delay after a run, which is at most 2 ms if that has left work (`has_more`).
    std::chrono::milliseconds next_delay(bool has_more, std::int64_t now_ms) const {
      if (has_more) return std::min(interval, std::chrono::milliseconds{2});
      if (!is_aligned()) return interval;
      // By this clock, the last run may have come a little early.
      const auto margin = interval / 16;
      return margin + first_delay(now_ms + margin.count());
    }
    /// Returns true if the runs fall on multiples of the interval on the clock.
    bool is_aligned() const { return interval > std::chrono::seconds{1}; }
  };

  /// Returns the request type with the Cap'n Proto type id `type`, or null if the service has no
  /// handler for that type.
  const request_type* find(std::uint64_t type) const;
  /// Returns the request type with the unqualified schema name `name`, such as "Add", or null if
  /// the service has no handler for that type. JSON calls identify requests by this name. The
  /// result may be an internal request type, which JSON calls must refuse.
  const request_type* find(std::string_view name) const;
  /// Returns all request types in the order of registration.
  const std::vector<request_type>& requests() const { return requests_; }
  /// Returns the first request type that does not declare which records it accesses (see
  /// declare_keys()), or null if there is no such type. A service with such a request type cannot
  /// be partitioned.
  const request_type* first_unroutable() const;
  /// Returns the partition that must execute `request`, whose Cap'n Proto type id is `type`, if the
  /// service has `partitions` partitions. With several partitions, request_route::error is set if
  /// the type is unknown, the type does not declare its keys, or the keys span partitions.
  request_route route(std::uint64_t type, capnp::AnyPointer::Reader request,
                      std::uint32_t partitions) const;
  /// @internal Returns the index of the partition that owns the record at `stored_key`, if the
  ///   service has `partitions` partitions. `stored_key` includes the prefix of a named kind.
  std::uint32_t owning_partition(std::string_view stored_key, std::uint32_t partitions) const;
  /// Returns all periodic tasks in the order of registration.
  const std::vector<periodic_task>& periodic_tasks() const { return periodic_tasks_; }
  /// @internal Returns the record types of the service with their namespaces and merge functions.
  const record_kinds& kinds() const { return *kinds_; }
  /// Checks the service for duplicate handlers, duplicate request names and colliding record types.
  /// A program with an invalid service does not start.
  /// @returns errc::invalid_config with a description of the first problem, if there is one.
  status validate() const;
  /// @internal Returns the entity types and effects, in the order of registration.
  const std::vector<detail::receiver_info>& receivers() const { return receivers_; }
  /// Returns true if any handler captures variables and so may hold state outside the records.
  bool has_captures() const { return has_captures_; }

 private:
  friend struct detail::service_access;

  service& add_receiver(detail::receiver_info receiver);
  static std::string key_text(capnp::Text::Reader text) { return {text.begin(), text.size()}; }
  static std::string key_text(capnp::Data::Reader data) {
    return {reinterpret_cast<const char*>(data.begin()), data.size()};
  }
  static std::string key_text(std::string text) { return text; }

  /// Registers `run` as the handler for `Request`. `Records` is a `record<T>` or `records<T>`. The
  /// handler receives a record_view that contains only the records of type `T`.
  template <class Request, class Reply, class Records, class Run>
  service& on_view(Run run) {
    using type = typename Records::type;
    kinds_->mark_used(capnp::Schema::from<type>());
    return add_request<Request, Reply>(
        [run, kinds = kinds_](record_view& view, auto request, auto reply) {
          kinds->with_view(view, capnp::typeId<type>(),
                           [&](record_view& kind_records) { run(kind_records, request, reply); });
        });
  }

  template <class Request, class Reply, class Run>
  service& add_request(Run run) {
    requests_.push_back(
        {capnp::typeId<Request>(), capnp::Schema::from<Request>(), capnp::Schema::from<Reply>(),
         [run](record_view& view, capnp::AnyPointer::Reader request, capnp::MessageBuilder& reply) {
           run(view, request.getAs<Request>(), reply.initRoot<Reply>());
         }});
    const std::string name = requests_.back().request.getShortDisplayName();
    requests_.back().label = intern_label(name);
    requests_.back().keys_label = intern_label("keys of " + name);
    return *this;
  }
  const char* intern_label(const std::string& subject) const;
  const char* next_task_label() const;

  std::string name_;
  std::vector<request_type> requests_;
  std::vector<periodic_task> periodic_tasks_;
  std::vector<detail::receiver_info> receivers_;
  std::size_t outbox_bytes_max_ = SIZE_MAX;
  std::chrono::milliseconds reply_retention_ = std::chrono::hours{24};
  partition_key_function partition_key_ = nullptr;
  bool has_captures_ = false;
  /// The service's record types with their key prefixes and merge functions. Shared with the
  /// handlers, which may outlive the service object.
  std::shared_ptr<record_kinds> kinds_ = std::make_shared<record_kinds>();
};

/// @internal Lets the framework extend a node's copy of a service with built-in requests, and wrap
///   the service's handlers.
struct detail::service_access {
  /// @internal Returns the request types of `target`.
  static auto& requests(service& target) { return target.requests_; }
  /// @internal Returns the periodic tasks of `target`.
  static auto& periodic_tasks(service& target) { return target.periodic_tasks_; }
  /// @internal Returns the entity types and effects of `target`.
  static auto& receivers(service& target) { return target.receivers_; }
  /// @internal Returns the limit that service::outbox_limit() has set.
  static std::size_t outbox_bytes_max(const service& target) { return target.outbox_bytes_max_; }
  /// @internal Returns the function that service::partition_by() has set, or null.
  static auto partition_key(const service& target) { return target.partition_key_; }
  /// @internal Returns the time that service::keep_replies() has set.
  static auto reply_retention(const service& target) { return target.reply_retention_; }
};

/// The information that a client needs to route the requests of a service to partitions.
struct partitioning {
  /// The number of partitions, at least 1.
  std::uint32_t count = 1;
  /// Returns the partition or partitions that must execute a request with the Cap'n Proto type id
  /// `type`. The function is null if the service has only one partition.
  std::function<request_route(std::uint64_t type, capnp::AnyPointer::Reader)> route = {};
};
/// Returns the routing information for `target` with `partitions` partitions. The result holds its
/// own copy of the service.
partitioning make_partitioning(const service& target, std::uint32_t partitions);

/// Returns the key_set of a scatter-gather request, which every partition executes. Return this
/// value from the function passed to service::declare_keys().
/// @param merge a function `merge(const std::vector<Reply::Reader>&, Reply::Builder)` that combines
///   the replies of all partitions, ordered by partition index, into one reply.
template <class Reply, class Merge>
key_set all_partitions(Merge merge) {
  return {.merge_replies = [merge](const std::vector<std::string_view>& replies) {
    return detail::merge_messages<Reply>(merge, replies);
  }};
}

}  // namespace understudy
