#pragma once
/// The commands of understudy::main(). tests/system/operator/options_test.py walks all of them.

#include "apps/cli/command.hpp"

#include <array>

namespace understudy {

void define_run_command(const cli_context& context);
void define_cluster_command(const cli_context& context);
void define_init_command(const cli_context& context);
void define_status_command(const cli_context& context);
void define_certs_command(const cli_context& context);
void define_settings_command(const cli_context& context);
void define_services_command(const cli_context& context);
void define_users_command(const cli_context& context);
void define_losses_command(const cli_context& context);
void define_nodes_command(const cli_context& context);
void define_recover_command(const cli_context& context);
void define_dead_letters_command(const cli_context& context);
void define_entities_command(const cli_context& context);
void define_pending_command(const cli_context& context);
void define_backup_command(const cli_context& context);
void define_restore_command(const cli_context& context);
void define_openapi_command(const cli_context& context);
void define_lead_command(const cli_context& context);
void define_call_command(const cli_context& context);

/// The commands in the order of `--help`.
inline constexpr std::array command_table{
    define_run_command,      define_cluster_command, define_init_command,
    define_status_command,   define_certs_command,   define_settings_command,
    define_services_command, define_users_command,   define_losses_command,
    define_nodes_command,    define_recover_command, define_dead_letters_command,
    define_entities_command, define_pending_command, define_backup_command,
    define_restore_command,  define_openapi_command, define_lead_command,
    define_call_command,
};

}  // namespace understudy
