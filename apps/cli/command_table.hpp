#pragma once
/// The commands of understudy::main(). tests/system/operator/options_test.py walks all of them.

#include "apps/cli/command.hpp"

#include <memory>

namespace understudy {

using command_factory = std::unique_ptr<cli_command>(const cli_context& context);

std::unique_ptr<cli_command> make_run_command(const cli_context& context);
std::unique_ptr<cli_command> make_cluster_command(const cli_context& context);
std::unique_ptr<cli_command> make_init_command(const cli_context& context);
std::unique_ptr<cli_command> make_status_command(const cli_context& context);
std::unique_ptr<cli_command> make_certs_command(const cli_context& context);
std::unique_ptr<cli_command> make_settings_command(const cli_context& context);
std::unique_ptr<cli_command> make_services_command(const cli_context& context);
std::unique_ptr<cli_command> make_users_command(const cli_context& context);
std::unique_ptr<cli_command> make_losses_command(const cli_context& context);
std::unique_ptr<cli_command> make_nodes_command(const cli_context& context);
std::unique_ptr<cli_command> make_recover_command(const cli_context& context);
std::unique_ptr<cli_command> make_dead_letters_command(const cli_context& context);
std::unique_ptr<cli_command> make_entities_command(const cli_context& context);
std::unique_ptr<cli_command> make_pending_command(const cli_context& context);
std::unique_ptr<cli_command> make_backup_command(const cli_context& context);
std::unique_ptr<cli_command> make_restore_command(const cli_context& context);
std::unique_ptr<cli_command> make_openapi_command(const cli_context& context);
std::unique_ptr<cli_command> make_lead_command(const cli_context& context);
std::unique_ptr<cli_command> make_call_command(const cli_context& context);

/// The commands in the order of `--help`.
inline constexpr command_factory* command_table[] = {
    make_run_command,      make_cluster_command,  make_init_command,     make_status_command,
    make_certs_command,    make_settings_command, make_services_command, make_users_command,
    make_losses_command,   make_nodes_command,    make_recover_command,  make_dead_letters_command,
    make_entities_command, make_pending_command,  make_backup_command,   make_restore_command,
    make_openapi_command,  make_lead_command,     make_call_command,
};

}  // namespace understudy
