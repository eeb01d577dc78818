# Runs a script with mocks of Windows' cmdlets, for test-host-setup.py. $env:MOCK holds their state.
# Turkish has a decimal comma, and its own case rules for the letter i.
[cultureinfo]::CurrentCulture = 'tr-TR'

function Read-Host($prompt) { Write-Host $prompt; [Console]::In.ReadLine() }
function Start-Sleep($Seconds) { [Threading.Thread]::Sleep(100) }
function Test-Path($path) { $path -like 'HKCU:*' }
function Set-ItemProperty($key, $Name, $Value) { Set-Content "$env:MOCK/login" $Value }
function Get-ItemProperty { Get-Content "$env:MOCK/login" -ErrorAction Ignore }
function Remove-ItemProperty { Remove-Item "$env:MOCK/login" }

function Get-NetFirewallHyperVRule {
    @{ Name = 'Other' }
    Get-Content "$env:MOCK/rule" -Raw -ErrorAction Ignore | ConvertFrom-Json
}
function Remove-NetFirewallHyperVRule([Parameter(Mandatory)]$Name) { Remove-Item "$env:MOCK/rule" }
function New-NetFirewallHyperVRule([Parameter(Mandatory)]$DisplayName, $Name, $Direction, $Action,
    $Protocol, $LocalPorts, $RemoteAddresses, [guid]$VMCreatorId) {
    if (-not $isElevated) { throw 'Access is denied.' }
    $PSBoundParameters | ConvertTo-Json | Set-Content "$env:MOCK/rule"
}

function Start-Process($FilePath, $ArgumentList, $Verb) {
    if ($FilePath -eq 'conhost.exe') { return Set-Content "$env:MOCK/agent" $ArgumentList }
    if ($env:FAIL -eq 'UAC') { throw 'The operation was canceled by the user.' }
    $isElevated = $Verb -eq 'RunAs'
    # A command line loses its double quotes.
    Invoke-Expression ($ArgumentList -replace '^-NoProfile -Command |"')
    @{ ExitCode = 0 }
}

function Get-CimInstance($class) {
    $rows = switch ($class) {
        Win32_ComputerSystem { @{ TotalPhysicalMemory = [uint64]15.8GB } }
        Win32_OperatingSystem { @{ BuildNumber = $env:BUILD ?? '26100' } }
        Win32_NetworkAdapterConfiguration {
            foreach ($row in ('172.20.0.1', $null, 1), ('10.8.0.2', '0.0.0.0', 2),
                ('192.168.1.6', '192.168.1.1', 50), ('192.168.1.5', '192.168.1.1', 25)) {
                @{ IPAddress = 'fe80::1', $row[0]; DefaultIPGateway = , $row[1]
                    IPConnectionMetric = $row[2] }
            }
        }
        Win32_PerfRawData_PerfProc_Process {
            $global:ticks += [uint64]5e7
            foreach ($row in ('Idle', 0, 0.13), ('_Total', 0, 1), ('vmmemWSL', 8, 0.5),
                ('game', 12, 0.3), ('game#1', 16, 0.07)) {
                $used = 1e12 + $ticks * $row[2] * [Environment]::ProcessorCount
                @{ Name = $row[0]; IDProcess = [uint32]$row[1]; PercentProcessorTime = [uint64]$used
                    Timestamp_Sys100NS = [uint64]134000000000000000 + $ticks }
            }
        }
    }
    $rows | ForEach-Object { [pscustomobject]$_ }
}

$tokens = $null
$null = [Management.Automation.Language.Parser]::ParseFile($env:SCRIPT, [ref]$tokens, [ref]$null)
if ($tokens.Kind -match '^(AndAnd|OrOr|Question.*|Clean)$') { throw 'PowerShell 5.1 lacks this.' }

$ErrorActionPreference = 'Stop'
& $env:SCRIPT @args
exit $LASTEXITCODE
